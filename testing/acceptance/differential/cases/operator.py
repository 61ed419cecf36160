"""/v1/operator/: Raft's configuration and autopilot's."""

from story import case

AUTOPILOT = "/v1/operator/autopilot/configuration"


@case
def the_raft_configuration(both):
    both.get("/v1/operator/raft/configuration")
    both.get("/v1/operator/raft/configuration?stale")
    both.get("/v1/operator/raft/configuration?consistent")
    both.get("/v1/operator/raft/configuration?pretty")
    both.get("/v1/operator/raft/configuration/")
    both.get("/v1/operator/raft")
    both.get("/v1/operator")


@case
def the_autopilot_configuration(both):
    both.get(AUTOPILOT)
    both.put(AUTOPILOT, {"MinQuorum": 3, "LastContactThreshold": "1500ms", "RedundancyZoneTag": "zone", "ServerStabilizationTime": "10s"})
    for query in ["", "?stale", "?consistent", "?pretty", "?dc=dc1", "?index=x", "?dc=elsewhere", "?ns=team"]:
        both.get(f"{AUTOPILOT}{query}")
    both.put(AUTOPILOT, {"cleanupdeadservers": False, "ServerStabilizationTime": 1000, "ModifyIndex": 7})
    both.get(AUTOPILOT)
    # What is left out gets its default.
    both.put(AUTOPILOT, {})
    both.get(AUTOPILOT)


@case
def the_autopilot_configuration_with_check_and_set(both):
    both.put(AUTOPILOT, {"MinQuorum": 1})
    index = both.get(AUTOPILOT).take("ModifyIndex")
    both.put(f"{AUTOPILOT}?cas=1", {"MinQuorum": 2})
    both.put(f"{AUTOPILOT}?cas={index}", {"MinQuorum": 3})
    both.put(f"{AUTOPILOT}?cas={index}", {"MinQuorum": 4})
    both.get(AUTOPILOT)
    for cas in ["x", "-1", ""]:
        both.put(f"{AUTOPILOT}?cas={cas}", {"MinQuorum": 5})
    both.put(AUTOPILOT, {})


@case
def autopilot_configurations_that_are_refused(both):
    for body in ["", "{", "[]", '{"Nope":1}', '{"MinQuorum":-1}', '{"MinQuorum":"x"}', '{"LastContactThreshold":"x"}']:
        both.put(AUTOPILOT, body)
    both.put(f"{AUTOPILOT}?dc=elsewhere", {})
    both.get(AUTOPILOT)
