# Three servers with TLS, gossip encryption and ACLs. They need a Secret: see docs/operating/containers.md.
apiVersion: kustomize.config.k8s.io/v1beta1
kind: Kustomization
namespace: quorate
resources:
  - servers.yaml
  - services.yaml
images:
  - name: quorate
    # Where you pushed the image.
    newName: registry.example.com/quorate
    newTag: "1"
# The generated name contains a hash, so a change to the file restarts the servers one by one.
configMapGenerator:
  - name: quorate
    files: [server.hcl]
