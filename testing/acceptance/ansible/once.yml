# The consul modules that act each time, or only once.
- hosts: localhost
  gather_facts: false
  tasks:
    - name: bootstrap
      community.general.consul_acl_bootstrap: { port: "{{ http_port }}" }
      register: first
    # Ansible redacts the secret in its output.
    - name: keep the secret
      ansible.builtin.copy: { content: "{{ first.result.SecretID }}", dest: "{{ secret_file }}", mode: "0600" }
      changed_when: false
    - name: bootstrap again
      community.general.consul_acl_bootstrap: { port: "{{ http_port }}" }
    - name: check
      community.general.consul_agent_check:
        { id: disk, name: disk, ttl: 1h, port: "{{ http_port }}", token: "{{ first.result.SecretID }}" }
    - name: session
      community.general.consul_session:
        { name: deploy, port: "{{ http_port }}", token: "{{ first.result.SecretID }}" }
