# For joining. No server is ready before they have found each other, so this name includes those that aren't.
apiVersion: v1
kind: Service
metadata:
  name: quorate-servers
spec:
  clusterIP: None
  publishNotReadyAddresses: true
  selector:
    app.kubernetes.io/name: quorate
  ports:
    - {name: https, port: 8501, targetPort: https}
---
# For applications: the servers that are in contact with a leader.
apiVersion: v1
kind: Service
metadata:
  name: quorate
spec:
  selector:
    app.kubernetes.io/name: quorate
  ports:
    - {name: https, port: 8501, targetPort: https}
    - {name: dns-tcp, port: 53, targetPort: dns-tcp}
    - {name: dns-udp, port: 53, targetPort: dns-udp, protocol: UDP}
