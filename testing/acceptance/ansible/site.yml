# Every consul module of community.general that can tell whether it has changed anything. `run` plays this with
# different values of `level` and `state`.
- hosts: localhost
  gather_facts: false
  vars:
    access: { host: 127.0.0.1, port: "{{ http_port }}", token: "{{ management }}" }
  module_defaults:
    group/community.general.consul: "{{ access }}"
    community.general.consul_kv: "{{ access }}"
  tasks:
    - name: policy
      community.general.consul_policy:
        name: site
        rules: key_prefix "site/" { policy = "{{ level }}" }
        state: "{{ state }}"
    - name: role
      community.general.consul_role:
        name: site
        description: May {{ level }}
        policies: [{ name: site }]
        service_identities: [{ service_name: web, datacenters: [dc1] }]
        node_identities: [{ node_name: host, datacenter: dc1 }]
        state: "{{ state }}"
    - name: token
      community.general.consul_token:
        accessor_id: acce5500-0000-4000-8000-000000000001
        secret_id: "{{ secret }}"
        description: May {{ level }}
        roles: [{ name: site }]
        state: "{{ state }}"
    - name: auth method
      community.general.consul_auth_method:
        name: sso
        type: jwt
        display_name: May {{ level }}
        max_token_ttl: 90m30s
        config: "{{ issuer }}"
        state: "{{ state }}"
    - name: binding rule
      when: state == "present"
      community.general.consul_binding_rule:
        name: site
        auth_method: sso
        selector: "{{ level }}rs in list.groups"
        bind_type: role
        bind_name: site
    - name: key
      community.general.consul_kv: { key: site/level, value: "{{ level }}", state: "{{ state }}" }
    - name: service
      community.general.consul_agent_service:
        { id: web, name: web, service_port: 80, tags: ["{{ level }}"], state: "{{ state }}" }
