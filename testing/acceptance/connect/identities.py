"""Who gets through: both proxies on both agents, intentions, wrong certificates, and a new root."""

import contextlib
import socket
import ssl
import subprocess
import threading
from concurrent.futures import ThreadPoolExecutor

from application import Application, connect, echoes, greeted, line, reaches, who
from lib import reference, tools
from lib.checks import same
from lib.sidecars import MANAGEMENT, listens, started, until
from server import QUORATE_BIN, free_port


def issuer(port):
    """Who has signed the certificate at a public listener. In TLS 1.3 a client sees that before it is refused."""
    with client().wrap_socket(connect(port)) as connection:
        certificate = connection.getpeercert(binary_form=True)
    return subprocess.check_output(["openssl", "x509", "-inform=der", "-noout", "-issuer"], input=certificate)


def client(identity=None, version=ssl.TLSVersion.TLSv1_3):
    context = ssl.SSLContext(ssl.PROTOCOL_TLS_CLIENT)
    context.check_hostname, context.verify_mode, context.maximum_version = False, ssl.CERT_NONE, version
    if identity:
        context.load_cert_chain(identity)
    return context


def each_proxy_with_each(mesh, rotates):
    """Two services, each with one kind of proxy and both as upstreams."""
    programs = {"ours": QUORATE_BIN, "theirs": reference.binary()}
    applications = {name: Application(name) for name in programs}
    ways, public = {(source, destination): free_port() for source in programs for destination in programs}, []
    for name in programs:
        upstreams = [{"DestinationName": other, "LocalBindPort": ways[name, other]} for other in programs]
        public.append(mesh.register(name, applications[name].port, {"Upstreams": upstreams}))
    proxies = {name: mesh.proxy(name, program=program) for name, program in programs.items()}
    until("all listen", lambda: all(map(listens, [*public, *ways.values()])))
    until("all are healthy", lambda: all(mesh.api(f"health/connect/{name}?passing") for name in programs))

    # Consul's proxy connects to its application before the handshake, but passes nothing on.
    same([who(port) for port in ways.values()], [""] * 4)
    same(applications["ours"].accepted, 0)
    proxies["ours"].logs("theirs is denied")
    proxies["theirs"].logs("authz call denied")
    for (source, destination), port in ways.items():
        mesh.intend(source, destination)
        reaches(port, destination)

    held = [greeted(port) for port in ways.values()]
    if rotates:
        rotate_under_load(mesh, ways, public)
    for (source, destination), port in ways.items():
        deny(mesh, source, destination)
        # With a resumed TLS session, Consul's proxy would not ask.
        same(who(port), "")
    for connection in held:
        echoes(connection)


def deny(mesh, source, destination):
    """Returns when the agent knows."""
    mesh.intend(source, destination, "deny")
    uri = f"spiffe://{mesh.api('connect/ca/roots')['TrustDomain']}/ns/default/dc/dc1/svc/{source}"
    request = [mesh.agent.http_port, "POST", "agent/connect/authorize", {"Target": destination, "ClientCertURI": uri}]
    until("the agent denies", lambda: not tools.call(*request, MANAGEMENT)["Authorized"])


def rotate_under_load(mesh, ways, public):
    is_done = threading.Event()

    def load():
        while True:
            is_last = is_done.is_set()
            same([who(port) for port in ways.values()], [destination for _, destination in ways])
            if is_last:
                return

    before = [issuer(port) for port in public]
    with ThreadPoolExecutor() as pool:
        loaded = pool.submit(load)
        try:
            mesh.rotate("ec", 384)
            until("both have a leaf of the new root", lambda: all(issuer(port) not in before for port in public))
        finally:
            is_done.set()
        loaded.result()


def both_proxies_on_the_agent():
    with started() as mesh:
        each_proxy_with_each(mesh, rotates=True)


def both_proxies_on_consul():
    with started(is_consul=True) as mesh:
        # Its rotation takes up to 30 s, and is left to SERVER=consul.
        each_proxy_with_each(mesh, rotates=False)


def certificate(mesh, name, uri, *options):
    """A file with a key and its certificate, which is self-signed unless the options name a CA."""
    key, path = mesh.directory / f"{name}.key", mesh.directory / f"{name}.pem"
    subprocess.run(["openssl", "ecparam", "-genkey", "-noout", "-name", "prime256v1", "-out", key], check=True)
    command = ["openssl", "req", "-x509", "-key", key, "-subj", f"/CN={name}", "-addext", f"subjectAltName=URI:{uri}", *options]
    path.write_text(subprocess.check_output(command, text=True) + key.read_text())
    return path


def only_a_service_of_the_cluster_gets_in():
    with started() as mesh:
        domain, web = mesh.api("connect/ca/roots")["TrustDomain"], "ns/default/dc/dc1/svc/web"
        ca = certificate(mesh, "ca", f"spiffe://{domain}", "-days", "3650")
        key = ca.with_suffix(".key").read_text()
        own_root = {"PrivateKey": key, "RootCert": ca.read_text().removesuffix(key)}
        mesh.api("connect/ca/configuration", {"Provider": "consul", "Config": own_root})
        mesh.intend("*", "db")
        application = Application("db")
        port = mesh.register("db", application.port)
        proxy = mesh.proxy("db")

        def greeting(context):
            with contextlib.suppress(ssl.SSLError, ConnectionError), context.wrap_socket(connect(port)) as connection:
                return line(connection)
            return ""

        for identity, reason in [
            (None, "TLS handshake"),
            (certificate(mesh, "stranger", f"spiffe://{domain}/{web}"), "unknown authority"),
            (certificate(mesh, "agent", f"spiffe://{domain}/agent/client/dc/dc1/id/web", "-CA", ca), "not that of a service"),
            (certificate(mesh, "foreign", f"spiffe://other.consul/{web}", "-CA", ca), "different trust domain"),
        ]:
            same(greeting(client(identity)), "")
            proxy.logs(reason)
        same(application.accepted, 0)
        genuine = certificate(mesh, "web", f"spiffe://{domain}/{web}", "-CA", ca)
        same([greeting(client(genuine, version)) for version in [ssl.TLSVersion.TLSv1_2, ssl.TLSVersion.TLSv1_3]], ["db"] * 2)

        with client(genuine).wrap_socket(connect(port)) as connection:
            same(line(connection), "db")
            # Below TLS: the start of a record.
            socket.socket.sendall(connection, bytes([23, 3, 3, 0, 100, 0]))
            connection.shutdown(socket.SHUT_WR)
            proxy.logs("ended within a TLS record")


def wrong_instances_are_skipped_and_an_outage_denies():
    with started() as mesh:
        mesh.intend("web", "*")
        public, local = mesh.register("cache", Application("cache").port), free_port()
        mesh.proxy("cache")
        # The catalog says that it is db, as after a port has been given to a different service.
        mesh.register("db", 1, sidecar_port=public, service_id="wrong")
        upstream = {"DestinationName": "db", "LocalBindPort": local, "Config": {"connect_timeout_ms": 600_000}}
        mesh.register("web", 1, {"Upstreams": [upstream]})
        web = mesh.proxy("web")
        until("it is in the catalog", lambda: mesh.api("health/connect/db?passing"))
        same(who(local), "")
        web.logs("/svc/cache, want db in dc1")

        mesh.register("db", 1, service_id="dead")
        mesh.register("db", Application("db").port)
        db = mesh.proxy("db")
        reaches(local, "db")
        same([who(local) for _ in range(6)], ["db"] * 6)

        held = greeted(local)
        mesh.agent.kill()
        same(who(local), "")
        db.logs("can't authorize web")
        echoes(held)
        mesh.start()
        reaches(local, "db")


TESTS = [
    both_proxies_on_the_agent,
    both_proxies_on_consul,
    only_a_service_of_the_cluster_gets_in,
    wrong_instances_are_skipped_and_an_outage_denies,
]
