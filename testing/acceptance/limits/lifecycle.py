"""`auto_reload_config` and `server_rejoin_age_max`."""

import os
import ssl
import time

from lib.checks import SECONDS_MAX, call, same
from server import free_port
from stage import https, staged, until

AUTO = "auto_reload_config = true\n"
REJOIN = 'server_rejoin_age_max = "6h"'


@staged
def changed_files_are_reloaded(stage):
    port, link, draft = free_port(), stage.directory / "current", stage.directory / "draft"
    link.symlink_to(stage.certificate("old"))
    agent = stage.start(AUTO + https(port, link))

    def services():
        return list(call(agent.http_port, "agent/services"))

    agent.configure("service {", "web.hcl")
    agent.logs("the configuration was refused")
    agent.configure('service { name = "web" }', "web.hcl")
    until("the service is added", services)

    # This is how Kubernetes replaces a secret.
    draft.symlink_to(stage.certificate("new"))
    draft.rename(link)
    new = (link / "dc1-server-consul-0.pem").read_text().split()
    until("the new certificate is served", lambda: ssl.get_server_certificate(("127.0.0.1", port)).split() == new)

    agent.configure(AUTO + https(port, link, f'ca_file = "{link}/consul-agent-ca.pem"') + 'service { name = "db" }')
    agent.logs("changes to tls.https.ca_file are not applied automatically")
    same(services(), ["web"])
    same(agent.ask("PUT", "/v1/agent/reload").status, 200)
    (agent.directory / "config/web.hcl").unlink()
    until("the service is removed", lambda: services() == ["db"])


def was_offline(agent, hours, files="**/*"):
    agent.kill()
    then = time.time() - hours * 3600
    for path in (agent.directory / "data").glob(files):
        os.utime(path, (then, then))


@staged
def a_server_that_was_gone_too_long_does_not_start(stage):
    first = stage.start(REJOIN)
    # On its own it has the only copy of the data.
    was_offline(first, 1000)
    first.start()
    second = stage.start(REJOIN, "follower")
    marker = second.directory / "data/last-seen"
    until("the server has left its mark", marker.exists)
    was_offline(second, 5)
    second.start()
    until("the mark is renewed", lambda: marker.exists() and time.time() - marker.stat().st_mtime < 3600)
    # As after a time on a release that doesn't know the file.
    was_offline(second, 7, "last-seen")
    second.start()
    was_offline(second, 7)
    for _ in range(2):
        second.launch()
        same(second.process.wait(SECONDS_MAX), 1)
    second.logs("refusing to rejoin cluster because server has been offline for 7 hours")
    second.configure("")
    second.start()
    was_offline(second, 7)
    second.configure(REJOIN)
    marker.unlink()
    second.start()


TESTS = [changed_files_are_reloaded, a_server_that_was_gone_too_long_does_not_start]
