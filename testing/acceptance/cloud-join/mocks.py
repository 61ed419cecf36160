"""Clouds on loopback. Each checks credentials as its vendor does, and hands out its lists in the smallest pages."""

import base64
import hashlib
import hmac
import http.server
import json
import re
import subprocess
import tempfile
import threading
import time
import urllib.parse

# Every secret contains this, so that one search finds any leak.
MARK = "S3CRET"
SECRET, PROOF, BEARER = f"{MARK}/key+=", f"{MARK}.proof", f"{MARK}.bearer"
# Machines that match no query.
STRANGER = "127.66.0.1"


class Request(http.server.BaseHTTPRequestHandler):
    protocol_version = "HTTP/1.1"

    def serve(self):
        self.body = self.rfile.read(int(self.headers["Content-Length"] or 0))
        self.route, _, query = self.path.partition("?")
        is_form = "urlencoded" in (self.headers["Content-Type"] or "")
        self.fields = dict(urllib.parse.parse_qsl(self.body.decode() if is_form else query, keep_blank_values=True))
        cloud = self.server
        cloud.times.append(time.monotonic())
        try:
            answer = cloud.faults.pop(0) if cloud.faults else cloud.answer(self)
        except (AssertionError, KeyError) as error:
            answer = 400, {"message": f"the mock refuses {self.route}: {error!r}"}
        status, body, *headers = answer if isinstance(answer, tuple) else (200, answer)
        body = (body if isinstance(body, str) else json.dumps(body)).encode()
        self.send_response(status)
        for header in [("Content-Length", len(body)), ("Content-Type", "application/json"), *headers]:
            self.send_header(*header)
        self.end_headers()
        self.wfile.write(body)

    do_GET = do_POST = do_PUT = serve

    def log_message(self, *_):
        pass


class Cloud(http.server.ThreadingHTTPServer):
    """`faults` are the next answers, and `caller` is the identity of the last request."""

    def __init__(self, addresses=(), faults=(), tls=None):
        super().__init__(("127.0.0.1", 0), Request)
        self.addresses, self.faults, self.times, self.caller = list(addresses), list(faults), [], None
        self.url = f"{'https' if tls else 'http'}://127.0.0.1:{self.server_port}"
        if tls:
            self.socket = tls.wrap_socket(self.socket, server_side=True, do_handshake_on_connect=False)
        threading.Thread(target=self.serve_forever, args=(None,), daemon=True).start()

    def handle_error(self, *_):
        """Agents are killed in the middle of their requests."""

    def grant(self, caller):
        self.caller = caller
        return {"access_token": BEARER, "token_type": "Bearer", "expires_in": 3599}


def page(items, token, size=1):
    """A page and the next token, which needs escaping. The first page is empty, as every vendor allows."""
    start = int(token.removeprefix("a+/=&")) if token else -size
    return items[max(start, 0) : start + size], f"a+/=&{start + size}" if start + size < len(items) else None


def xml(**elements):
    return "".join(f"<{name}>{content}</{name}>" for name, content in elements.items())


class Aws(Cloud):
    has_v2 = True

    def entry(self, options=f'region=eu-test-1 access_key_id=own secret_access_key="{SECRET}"'):
        endpoints = f"endpoint={self.url} sts_endpoint={self.url} metadata_endpoint={self.url}"
        return f'provider=aws tag_key=role tag_value="a server" {endpoints} {options}'

    def answer(self, request):
        if request.route != "/":
            return self.metadata(request)
        if target := request.headers["X-Amz-Target"]:
            self.verify(request, "ecs")
            return self.ecs(target.removeprefix("AmazonEC2ContainerServiceV20141113."), json.loads(request.body))
        action = request.fields["Action"]
        if action == "DescribeInstances":
            self.verify(request, "ec2")
            return self.ec2(request.fields)
        if action == "AssumeRole":
            self.verify(request, "sts")
        else:
            assert (action, request.fields["WebIdentityToken"]) == ("AssumeRoleWithWebIdentity", PROOF)
        assert request.fields["RoleSessionName"]
        if request.fields["RoleArn"] == "customer":
            assert (self.caller, request.fields["ExternalId"]) == ("broker", "shop")
        key = xml(AccessKeyId=f"ASIA{request.fields['RoleArn']}", SecretAccessKey=SECRET, SessionToken=BEARER)
        return xml(**{f"{action}Response": xml(**{f"{action}Result": xml(Credentials=key)})})

    def verify(self, request, service):
        pattern = r"AWS4-HMAC-SHA256 Credential=(\w+)/(\S+), SignedHeaders=(\S+), Signature=(\w+)"
        caller, scope, names, signature = re.fullmatch(pattern, request.headers["Authorization"]).groups()
        date = request.headers["X-Amz-Date"]
        assert scope == f"{date[:8]}/eu-test-1/{service}/aws4_request" and "host" in names, scope
        assert request.headers["X-Amz-Security-Token"] == (BEARER if caller.startswith("ASIA") else None), "token"
        lines = [f"{name}:{request.headers[name]}" for name in names.split(";")]
        canonical = "\n".join(["POST", "/", "", *lines, "", names, hashlib.sha256(request.body).hexdigest()])
        text = "\n".join(["AWS4-HMAC-SHA256", date, scope, hashlib.sha256(canonical.encode()).hexdigest()])
        key = f"AWS4{SECRET}".encode()
        for part in [*scope.split("/"), text]:
            key = hmac.digest(key, part.encode(), "sha256")
        assert key.hex() == signature, "signature"
        self.caller = caller.removeprefix("ASIA")

    def metadata(self, request):
        key = {"Code": "Success", "SecretAccessKey": SECRET, "Token": BEARER}
        if request.route == "/latest/api/token":
            assert request.command == "PUT" and request.headers["X-aws-ec2-metadata-token-ttl-seconds"]
            return PROOF if self.has_v2 else (404, "")
        if request.route.startswith("/latest/") and self.has_v2:
            assert request.headers["X-aws-ec2-metadata-token"] == PROOF
        assert request.headers["Authorization"] == (PROOF if request.route == "/v1/credentials" else None)
        return {
            "/latest/dynamic/instance-identity/document": {"region": "eu-test-1"},
            "/latest/meta-data/iam/security-credentials/": "joiner",
            "/latest/meta-data/iam/security-credentials/joiner": key | {"AccessKeyId": "ASIAinstance"},
            "/v1/credentials": key | {"AccessKeyId": "ASIApod"},
            "/v2/credentials/1": key | {"AccessKeyId": "ASIAtask"},
            "/v4/task": {"TaskARN": "arn:aws:ecs:eu-test-1:1:task/main/1"},
        }[request.route]

    def ec2(self, fields):
        filters = {fields[f"Filter.{n}.Name"]: fields[f"Filter.{n}.Value.1"] for n in (1, 2)}
        assert filters == {"tag:role": "a server", "instance-state-name": "running"}, filters
        found, token = page(self.addresses, fields.get("NextToken")) if "MaxResults" in fields else (self.addresses, None)
        v6 = xml(item=xml(ipv6Address="::1"))
        interfaces = xml(item=xml(networkInterfaceId="eni-1", privateIpAddress=STRANGER, ipv6AddressesSet=v6))
        shared = xml(instanceId="i-1", networkInterfaceSet=interfaces, ipAddress="127.8.0.1")
        instances = "".join(xml(item=shared + xml(privateIpAddress=address)) for address in found)
        content = xml(reservationSet=xml(item=xml(reservationId="r-1", instancesSet=instances)))
        content += xml(nextToken=token.replace("&", "&amp;")) if token else ""
        root = 'DescribeInstancesResponse xmlns="http://ec2.amazonaws.com/doc/2016-11-15/"'
        return f'<?xml version="1.0" encoding="UTF-8"?>\n<{root}>{content}</DescribeInstancesResponse>'

    def ecs(self, action, body):
        if action == "ListClusters":
            found, token = page(["idle", "main"], body.get("nextToken"))
            return {"clusterArns": found, "nextToken": token}
        if action == "ListTasks":
            has_tasks = (body["cluster"], body.get("family", "servers")) == ("main", "servers")
            found, token = page([STRANGER] * 100 + self.addresses if has_tasks else [], body.get("nextToken"), 100)
            return {"taskArns": found, "nextToken": token}
        assert action == "DescribeTasks" and 0 < len(body["tasks"]) <= 100 and body["include"] == ["TAGS"]
        return {"tasks": [self.task(address) for address in body["tasks"]]}

    def task(self, address):
        details = [{"name": "subnetId", "value": "1"}, {"name": "privateIPv4Address", "value": address}]
        tags = [{"key": "role", "value": "other" if address == STRANGER else "a server"}]
        return {"taskArn": address, "desiredStatus": "RUNNING", "tags": tags, "attachments": [{"details": details}]}


class Gce(Cloud):
    def entry(self, options="tag_value=server"):
        endpoints = f"endpoint={self.url} token_endpoint={self.url}/token metadata_endpoint={self.url}"
        return f"provider=gce zone_pattern=us-.* {endpoints} {options}"

    def answer(self, request):
        if request.route == "/token":
            return self.grant(self.verify(request.fields))
        if request.route.startswith("/computeMetadata/v1/"):
            assert request.headers["Metadata-Flavor"] == "Google"
            if request.route.endswith("/project/project-id"):
                return "shop"
            assert request.route.endswith("/instance/service-accounts/default/token")
            return self.grant("instance")
        assert request.route == "/compute/v1/projects/shop/aggregated/instances"
        assert request.headers["Authorization"] == f"Bearer {BEARER}" and "nextPageToken" in request.fields["fields"]
        found, token = page(self.addresses, request.fields.get("pageToken"))
        others = [self.instance(STRANGER) | it for it in ({"status": "TERMINATED"}, {"tags": {}, "labels": {"role": "x"}})]
        zones = {"us-a": [*map(self.instance, found), *others], "aus-a": [self.instance(STRANGER)]}
        items = {f"zones/{name}": {"instances": instances} for name, instances in zones.items()}
        return {"items": items | {"zones/us-b": {"warning": {"code": "NO_RESULTS_ON_PAGE"}}}, "nextPageToken": token}

    def instance(self, address):
        marks = {"tags": {"items": ["ssh", "server"]}, "labels": {"role": "server"}}
        return marks | {"status": "RUNNING", "networkInterfaces": [{"networkIP": address}, {"networkIP": STRANGER}]}

    def verify(self, fields):
        if fields["grant_type"] == "refresh_token":
            assert (fields["client_secret"], fields["refresh_token"]) == (SECRET, PROOF)
            return fields["client_id"]
        assert fields["grant_type"] == "urn:ietf:params:oauth:grant-type:jwt-bearer"
        header, claims, signature = (base64.urlsafe_b64decode(part + "==") for part in fields["assertion"].split("."))
        with tempfile.NamedTemporaryFile(buffering=0) as file:
            file.write(signature)
            command = ["openssl", "dgst", "-sha256", "-prverify", "rsa.pem", "-signature", file.name]
            subprocess.check_output(command, input=fields["assertion"].rpartition(".")[0].encode())
        claims = json.loads(claims)
        assert json.loads(header)["alg"] == "RS256" and claims["iat"] <= time.time() < claims["exp"] <= claims["iat"] + 3600
        assert claims["aud"] == f"{self.url}/token" and claims["scope"].endswith("/compute.readonly")
        return claims["iss"]


class Azure(Cloud):
    def entry(self, options="tag_name=role tag_value=server"):
        return f"provider=azure endpoint={self.url} authority_host={self.url} metadata_endpoint={self.url} {options}"

    def answer(self, request):
        fields = request.fields
        if request.route == "/firm/oauth2/v2.0/token":
            assert (fields["grant_type"], fields["scope"]) == ("client_credentials", f"{self.url}/.default")
            if fields.get("client_assertion_type") == "urn:ietf:params:oauth:client-assertion-type:jwt-bearer":
                assert fields["client_assertion"] == PROOF
                return self.grant(f"workload {fields['client_id']}")
            assert fields["client_secret"] == SECRET
            return self.grant(fields["client_id"])
        assert fields["api-version"]
        if request.route.startswith("/metadata/"):
            assert request.headers["Metadata"] == "true"
            if request.route == "/metadata/instance/compute/subscriptionId":
                return "shop"
            assert (request.route, fields["resource"]) == ("/metadata/identity/oauth2/token", f"{self.url}/")
            return self.grant(f"managed {fields.get('client_id', 'system')}")
        assert request.headers["Authorization"] == f"Bearer {BEARER}"
        found, token = page(self.addresses, fields.get("$skiptoken"))
        tagged = [(address, {"Role": "server"}) for address in found] + [(STRANGER, {"role": "Server"}), (STRANGER, None)]
        interfaces = {
            "providers/Microsoft.Network": tagged,
            "resourceGroups/g/providers/Microsoft.Compute/virtualMachineScaleSets/s": [(it, None) for it in found],
        }[request.route.removeprefix("/subscriptions/shop/").removesuffix("/networkInterfaces")]
        value = [
            {"tags": tags, "properties": {"ipConfigurations": [{}, {"properties": {"privateIPAddress": address}}]}}
            for address, tags in interfaces
        ]
        link = token and f"{self.url}{request.route}?api-version=1&$skiptoken={urllib.parse.quote_plus(token)}"
        return {"value": value, "nextLink": link}


def pod(address, phase="Running", ready="True", port=""):
    return {
        "metadata": {"annotations": {"consul.hashicorp.com/auto-join-port": port}},
        "spec": {"containers": [{"ports": [{"name": "serf", "containerPort": 9301, "hostPort": 9401}]}]},
        "status": {"phase": phase, "podIP": address, "hostIP": "127.8.0.1", "conditions": [{"type": "Ready", "status": ready}]},
    }


class Kubernetes(Cloud):
    """Its `addresses` are pods."""

    def entry(self, options=""):
        return f'provider=k8s namespace=shop label_selector="app=q,tier in (a)" field_selector="a!=b" {options}'

    def kubeconfig(self, user=f"token: {BEARER}", cluster="certificate-authority: ../consul-agent-ca.pem"):
        return (
            "apiVersion: v1\nkind: Config\ncurrent-context: main\n"
            f"clusters:\n- cluster:\n    server: {self.url}\n    {cluster}\n  name: main\n"
            "contexts:\n- {name: old, context: {cluster: gone}}\n- {name: main, context: {cluster: main, user: me}}\n"
            f"users:\n- name: me\n  user:\n    {user}\n"
        )

    def answer(self, request):
        self.caller = "certificate" if request.connection.getpeercert() else "token"
        assert self.caller == "certificate" or request.headers["Authorization"] == f"Bearer {BEARER}"
        fields = request.fields
        assert request.route == "/api/v1/namespaces/shop/pods"
        assert (fields["labelSelector"], fields["fieldSelector"]) == ("app=q,tier in (a)", "a!=b")
        found, token = page(self.addresses, fields.get("continue")) if "limit" in fields else (self.addresses, None)
        return {"kind": "PodList", "apiVersion": "v1", "metadata": {"continue": token or ""}, "items": found}
