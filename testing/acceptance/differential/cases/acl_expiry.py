"""A token after its time. It was made when its cluster started, so that other cases fill the minute that it lasts."""

import time

from closed import EXPIRING, shared
from story import case

# The shortest life that Consul gives a token, and time for a busy machine.
LIFE_SECONDS_MAX = 70


@case
def an_expired_token_is_unknown(both):
    with shared(both, "allow") as (server, client):
        is_gone = lambda tokens: all(token["AccessorID"] != EXPIRING.accessor for token in tokens)  # noqa: E731
        give_up = time.monotonic() + LIFE_SECONDS_MAX
        while not server.peek("/v1/acl/tokens", is_gone) and time.monotonic() < give_up:
            # This also keeps the token in the client agent's cache.
            client.peek(f"/v1/agent/services?token={EXPIRING.secret}", bool)
            time.sleep(0.5)  # polling interval; the loop ends on a condition
        for agent in (server, client):
            with agent.holding("expired", EXPIRING.secret):
                for path in ("kv/a", "catalog/nodes", "agent/services", "acl/token/self", "acl/tokens"):
                    agent.get(f"/v1/{path}")
                agent.put("/v1/kv/a", "x")
            agent.get(f"/v1/acl/token/{EXPIRING.accessor}")
            agent.put(f"/v1/acl/token/{EXPIRING.accessor}", {})
            agent.put(f"/v1/acl/token/{EXPIRING.accessor}/clone", {})
