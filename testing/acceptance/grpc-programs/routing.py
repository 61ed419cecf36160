"""What config entries and weights do to the calls of a program. Each test has services of its own."""

import time
from typing import Any

from lib.checks import same
from lib.sidecars import until
from stage import GRPCIO, Stage

# gRPC routes as if no call had these headers.
HIDDEN = ["te", "user-agent", "content-type", "grpc-timeout", "key-bin"]


def route(match: dict[str, Any], **destination: Any) -> dict[str, Any]:
    return {"Match": {"HTTP": match}, "Destination": destination}


def has_share(stage: Stage, service: str, name: str, share: float) -> None:
    """Waits for it. The margin is more than four standard deviations."""

    def look() -> bool:
        answers = stage.calls(service, 500)
        assert abs(answers[name] / 500 - share) < 0.1, answers
        return True

    until(f"{name} has a share of {share}", look)


def a_program_has_several_channels(stage: Stage) -> None:
    names = ["first", "second", "third"]
    for name in names:
        stage.add(name)
    same([stage.call(name) for name in names], names)
    stage.call("first", Closes=True)
    stage.add("third", "fourth")
    stage.reaches("third", "third", "fourth")
    same([stage.call("first"), stage.call("second")], ["first", "second"])


def timeouts_limit_calls(stage: Stage) -> None:
    stage.add("slow")
    stage.write("service-resolver", "slow", RequestTimeout="500ms")
    stage.write("service-router", "slow", Routes=[route({"PathPrefix": "/own/"}, RequestTimeout="2s")])
    stage.reaches("slow", "slow")
    for name, seconds in [("other", 0.5), ("own", 2)]:
        started = time.monotonic()
        same(stage.call("slow", f"/{name}/Hang").split()[0], "DEADLINE_EXCEEDED")
        # The program's own deadline is 60 s.
        assert seconds - 0.01 < time.monotonic() - started < 30, (name, time.monotonic() - started)


def each_split_has_its_weight_and_its_timeout(stage: Stage) -> None:
    weights = {"hasty": 20, "calm": 40, "patient": 20, "unhurried": 20, "unused": 0}
    for name in weights:
        stage.add(name)
    stage.write("service-resolver", "hasty", RequestTimeout="20s")
    stage.write("service-resolver", "calm", RequestTimeout="40s")
    stage.write("service-defaults", "split", Protocol="grpc")
    stage.write("service-splitter", "split", Splits=[{"Service": name, "Weight": it} for name, it in weights.items()])
    stage.reaches("split", "hasty", "calm", "patient", "unhurried")
    # grpcio doesn't tell an instance about a configured timeout.
    if stage.program != GRPCIO:
        same(set(stage.calls("split", 100, "/test/Deadline")), {"hasty 20", "calm 40", "patient 60", "unhurried 60"})
    has_share(stage, "split", "calm", 0.4)
    has_share(stage, "split", "hasty", 0.2)


def instances_get_calls_by_weight(stage: Stage) -> None:
    # Envoy's weights end at 128.
    stage.add("weighed", "heavy", Weights={"Passing": 1600, "Warning": 100})
    for name in ["light-1", "light-2"]:
        stage.add("weighed", name, Weights={"Passing": 200, "Warning": 0})
    stage.reaches("weighed", "heavy", "light-1", "light-2")
    has_share(stage, "weighed", "heavy", 0.8)
    stage.set_health("heavy", "warning")
    has_share(stage, "weighed", "heavy", 0.2)
    stage.set_health("light-1", "warning")
    stage.reaches("weighed", "heavy", "light-2")


def calls_are_retried(stage: Stage) -> None:
    stage.add("flaky")
    retries = {
        "status": {"RetryOn": ["internal"], "NumRetries": 2},
        "code": {"RetryOnStatusCodes": [503], "NumRetries": 2},
        "class": {"RetryOn": ["5xx"]},
        "often": {"RetryOn": ["gateway-error"], "NumRetries": 9},
        # These must not repeat a call that has reached an instance.
        "unsent": {"RetryOnConnectFailure": True, "RetryOn": ["refused-stream"], "NumRetries": 2},
        "client": {"RetryOnStatusCodes": [404], "NumRetries": 2},
    }
    stage.write("service-router", "flaky", Routes=[route({"PathPrefix": f"/{name}/"}, **it) for name, it in retries.items()])

    def attempts(status: str) -> list[int]:
        answers = [stage.call("flaky", f"/{name}/Fail", Headers={"status": status}) for name in retries]
        assert all(answer.startswith(status) for answer in answers), answers
        return [int(answer[-1]) for answer in answers]

    same(attempts("INTERNAL"), [3, 1, 1, 1, 1, 1])
    same(attempts("UNAVAILABLE"), [1, 3, 2, 5, 1, 1])


def routes_match_what_they_name(stage: Stage) -> None:
    stage.add("usual")
    stage.add("special")
    matches = [
        {"PathExact": "/exact/Name"},
        {"PathRegex": "/re+gex/.*"},
        {"PathPrefix": "/Anycase/", "CaseInsensitive": True},
        {"PathPrefix": "/post/", "Methods": ["GET", "POST"]},
        {"Header": [{"Name": "X-Canary", "Exact": "yes"}]},
        {"PathPrefix": "/lacks/", "Header": [{"Name": "X-Stable", "Present": True, "Invert": True}]},
        {"PathPrefix": "/type/", "Header": [{"Name": "Content-Type", "Prefix": "application/grpc"}]},
        {"PathPrefix": "/get/", "Methods": ["GET"]},
        {"PathPrefix": "/query/", "QueryParam": [{"Name": "a", "Present": True}]},
        *({"PathPrefix": "/hidden/", "Header": [{"Name": it, "Present": True, "Invert": True}]} for it in HIDDEN),
    ]
    edited = route({"PathPrefix": "/edited/"}, Service="special", PrefixRewrite="/a/", RequestHeaders={"Set": {"a": "b"}})
    stage.write("service-router", "usual", Routes=[*(route(it, Service="special") for it in matches), edited])
    taken = ["exact", "reeegex", "anyCASE", "post", "lacks", "type", "edited"]
    passed = ["other", "get", "query", "hidden"]
    answers = {name: stage.call("usual", f"/{name}/Name") for name in taken + passed}
    same(answers, dict.fromkeys(taken, "special") | dict.fromkeys(passed, "usual"))
    same([stage.call("usual", Headers={"x-canary": it}) for it in ["yes", "no"]], ["special", "usual"])
    same(stage.call("usual", "/lacks/Name", Headers={"x-stable": "1"}), "usual")


def hashes_keep_calls_together(stage: Stage) -> None:
    by_user = [{"Field": "header", "FieldValue": "X-User"}]
    balancers = {
        "ring": {"Policy": "ring_hash", "HashPolicies": by_user, "RingHashConfig": {"MinimumRingSize": 8192}},
        "maglev": {"Policy": "maglev", "HashPolicies": by_user},
        "source": {"Policy": "ring_hash", "HashPolicies": [{"SourceIP": True}]},
    }
    for service, balancer in balancers.items():
        stage.add(service, f"{service}-1")
        stage.add(service, f"{service}-2")
        stage.write("service-resolver", service, LoadBalancer=balancer)
        answers = [stage.calls(service, 5, Headers={"x-user": str(user)}) for user in range(30)]
        same({len(it) for it in answers}, {1})
        reached = {name for it in answers for name in it}
        assert reached <= {f"{service}-1", f"{service}-2"} and len(reached) == (1 if service == "source" else 2), reached


def least_request_avoids_a_busy_instance(stage: Stage) -> None:
    instances = [stage.add("least", name) for name in ["least-1", "least-2"]]
    stage.write("service-resolver", "least", LoadBalancer={"Policy": "least_request", "LeastRequestConfig": {"ChoiceCount": 10}})
    stage.reaches("least", "least-1", "least-2")
    stage.calls("least", 1, "/test/Hang", Holds=True)
    [busy] = until("one is busy", lambda: [it for it in instances if it.hanging])
    # grpcio lacks the policy, and takes turns.
    has_share(stage, "least", busy.name, 0.5 if stage.program == GRPCIO else 0)


def calls_fail_over_and_back(stage: Stage) -> None:
    for name in ["main", "spare", "last"]:
        stage.add(name)
    stage.write("service-resolver", "main", Failover={"*": {"Targets": [{"Service": "spare"}, {"Service": "last"}]}})
    stage.reaches("main", "main")
    for failed, following in [("main", "spare"), ("spare", "last")]:
        stage.set_health(failed, "critical")
        stage.reaches("main", following)
    stage.set_health("last", "critical")
    until("calls fail", lambda: stage.call("main").startswith("UNAVAILABLE"))
    stage.set_health("main", "passing")
    stage.reaches("main", "main")


def the_callers_defaults_protect_its_upstreams(stage: Stage) -> None:
    limited = stage.add("limited")
    stage.add("watched", "sound")
    broken = stage.add("watched", "broken")
    check = {"Interval": "500ms", "MaxFailures": 3, "BaseEjectionTime": "1m"}
    overrides = [{"Name": "watched", "PassiveHealthCheck": check}]
    defaults = {"Limits": {"MaxConcurrentRequests": 2}}
    stage.write("service-defaults", "caller", UpstreamConfig={"Defaults": defaults, "Overrides": overrides})
    try:
        stage.reaches("limited", "limited")
        stage.calls("limited", 2, "/test/Hang", Holds=True)
        until("two calls hang", lambda: limited.hanging == 2)
        same(stage.call("limited").split()[0], "UNAVAILABLE")
        stage.reaches("watched", "sound", "broken")
        broken.is_broken = True
        stage.reaches("watched", "sound")
    finally:
        stage.write("service-defaults", "caller")


def nothing_was_rejected(stage: Stage) -> None:
    same([line for line in stage.log().splitlines() if "has rejected" in line], [])


TESTS = [
    a_program_has_several_channels,
    timeouts_limit_calls,
    each_split_has_its_weight_and_its_timeout,
    instances_get_calls_by_weight,
    calls_are_retried,
    routes_match_what_they_name,
    hashes_keep_calls_together,
    least_request_avoids_a_busy_instance,
    calls_fail_over_and_back,
    the_callers_defaults_protect_its_upstreams,
    nothing_was_rejected,
]
