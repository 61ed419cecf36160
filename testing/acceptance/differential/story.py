"""The language the cases are written in: each step sends one request to both servers and compares the answers.

    @case
    def cas_needs_the_current_index(both):
        both.put("/v1/kv/cas?cas=0", "one")
        index = both.get("/v1/kv/cas").take("0.ModifyIndex")
        both.put(f"/v1/kv/cas?cas={index}", "two")

`take` returns a placeholder for a value that differs between the servers. Put it into a path with an f-string, or into a
JSON body as it is; each server is sent its own value.

A case starts on servers without keys, sessions and nodes but their own: the runner clears up after each case.
"""

import json
import re
import threading
import time
from concurrent.futures import ThreadPoolExecutor
from contextlib import closing, contextmanager
from dataclasses import dataclass, field

from compare import Disagreement, IndexPair, Normalizer, View, compare, decoded, in_order, misordered
from laws import IndexLaws
from lib.reference import DEBIAN_VERSION
from lib.wire import Answer, Connection, WireError
from server import CONSUL_SERVERS, PLACE

CASES: list["Case"] = []
# Consul answers these in the order of random ids or of a hash table.
UNORDERED = ("/v1/session/list", "/v1/session/node/", "/v1/catalog/services", "/v1/coordinate/node/")
UNORDERED += ("/v1/agent/members", "/v1/operator/raft/configuration")
UNORDERED += tuple(f"/v1/acl/{listed}" for listed in ("tokens", "policies", "roles", "binding-rules"))
# How long a parked question waits. A wake-up takes about ten milliseconds; a question that nothing wakes costs this
# much, and only on a very busy machine would a wake-up be missed.
WATCH_SECONDS = 1.5
# Consul adds up to a sixteenth to a wait; the rest is for a busy machine to send and receive.
LATE_SECONDS_MAX = WATCH_SECONDS / 16 + 1.0
# What need not be up to date. In a cluster it may be late for a moment, with either program.
MAY_BE_LATE = re.compile(r"[?&](stale|cached)|^/v1/health/service/")
LATE_SECONDS = 1.0
# A step that waits for a condition (`until`) gives up after this.
UNTIL_SECONDS_MAX = 30.0
# How Quorate's agent refuses a write that Consul 1.8 would accept without understanding it.
TOO_NEW = re.compile(rb"Consul 1\.8|with PeerName in them|must not be a wildcard for Connect|Targets cannot be populated")
# How Quorate refuses a request of which Consul would drop a part. None of these texts is Consul's.
WOULD_BE_DROPPED = re.compile(
    rb"^Unknown query parameter|^The query parameter|^This route |^Invalid value for \?.*: |^Operation \d+ of the transaction"
    rb"|^The (Token in the )?body is|^The ID of a new|^Query ID in URL|^A clone takes only|^node-meta has two"
    rb'|^Invalid check status "|^Unknown check state|^Unknown setting|json: there is more text|is given twice, with different'
    rb'|json: unknown field "PeerName"|json: unknown field .*; did you mean|of type time\.Duration$'
    rb"|^Invalid service (port|kind) |^LockDelay must not be negative|missing field `Token`|^An update replaces the"
)
# How Quorate refuses a write that would not do what it seems to, with whichever status. These aren't Consul's texts either.
WOULD_MISLEAD = re.compile(
    rb"keys don't begin with a slash|^The service needs a name|^Two different checks|^Invalid Token: it looks like"
    rb"|\] can never apply"
)


@dataclass(frozen=True)
class Case:
    """A story with its place in the report: `area/name`."""

    area: str
    name: str
    story: object


def would_be_dropped(answer) -> bool:
    if not isinstance(answer, Answer) or answer.status < 400:
        return False
    return bool(answer.status == 400 and WOULD_BE_DROPPED.search(answer.body) or WOULD_MISLEAD.search(answer.body))


def case(story):
    """Declares a function of `both` as a case of its module's area."""
    area = story.__module__.rpartition(".")[2]
    CASES.append(Case(area, story.__name__.replace("_", "-"), story))
    return story


@dataclass
class Side:
    """One of the two servers, as a case sees it."""

    name: str
    connection: Connection
    normalizer: Normalizer
    own_node: str
    # The names of all agents that are in the catalog.
    agents: set[str]
    # Consul itself sometimes breaks them, so they are laws for Quorate alone.
    laws: IndexLaws | None = None
    dns_port: int = 0
    taken: dict[str, object] = field(default_factory=dict)
    # The secret that is sent with every request.
    token: "str | Taken | None" = None

    def token_header(self) -> list[tuple[str, str]]:
        return [("X-Consul-Token", self.fill(str(self.token)))] if self.token else []

    def fill(self, template):
        """Replaces the placeholders of `Taken` with this server's own values."""
        if isinstance(template, bytes) or template is None:
            return template
        text = template
        for mark, value in self.taken.items():
            # A placeholder that is a whole JSON string is replaced by the value as JSON, so that a number stays a
            # number.
            text = text.replace(f'"{mark}"', json.dumps(value)).replace(mark, str(value))
        return text


@dataclass(frozen=True)
class Taken:
    """A value that differs between the servers. Its text is a placeholder, filled in when a request is sent."""

    mark: str

    def __str__(self) -> str:
        return self.mark


@dataclass
class Outcome:
    """The result of one comparison: a step, a parked question or a law about indices."""

    what: str
    disagreements: list[Disagreement]
    reference: str = ""
    subject: str = ""


class Both:
    """The two servers under one case."""

    def __init__(self, reference: Side, subject: Side):
        self.reference, self.subject = reference, subject
        self.sides = (reference, subject)
        self.outcomes: list[Outcome] = []
        self._pairs: list[IndexPair] = []
        for side in self.sides:
            side.normalizer.forget_ids()
            side.taken.clear()

    def dns(self, name: str, kind="A", **options) -> None:
        """Asks both the same question, over UDP by default, and compares the messages; see dns_story.py."""
        from dns_story import asked

        self.outcomes.append(asked(self.sides, name, kind, **options))

    @contextmanager
    def holding(self, name: str, secret: "str | Taken | None"):
        """The steps inside are sent with this token, or with none. The report shows its name."""
        before = self.reference.token
        self._hold(secret)
        with self.noting(f"token: {name}"):
            yield
        self._hold(before)

    def _hold(self, secret) -> None:
        for side in self.sides:
            side.token = secret
        # The answer to a different token is the answer to a different question.
        self.forget_indices()

    @contextmanager
    def noting(self, note: str):
        """Adds a note to the names of the steps inside."""
        first = len(self.outcomes)
        yield
        for outcome in self.outcomes[first:]:
            outcome.what += f" [{note}]"

    def post(self, target, body=None, **options) -> "Step":
        return self.request("POST", target, body, **options)

    def get(self, target, **options) -> "Step":
        return self.request("GET", target, **options)

    def put(self, target, body=None, **options) -> "Step":
        return self.request("PUT", target, body, **options)

    def delete(self, target, **options) -> "Step":
        return self.request("DELETE", target, **options)

    def request(self, method, target, body=None, *, headers=None, chunked=False, until=None, since=None, **view) -> "Step":
        """Sends one request to both and compares the answers.

        `body` is text, bytes or a value sent as JSON; `until` repeats the request until it is true of the JSON body;
        its seconds count from `since`, a `time.monotonic()`, if that is given. The rest are fields of `compare.View`.
        """
        payload = encoded(body)
        if CONSUL_SERVERS == DEBIAN_VERSION and method != "GET" and until is None:
            answer = exchange(self.subject, method, target, payload, headers, chunked)
            if isinstance(answer, Answer) and answer.status == 500 and TOO_NEW.search(answer.body):
                return self._withhold(f"{method} {target}", answer)
            if would_be_dropped(answer):
                return self._withhold(f"{method} {target}", answer)
            answers = [exchange(self.reference, method, target, payload, headers, chunked), answer]
        elif until is None:
            ask = lambda: self._ask(method, target, payload, headers, chunked)  # noqa: E731
            differ = lambda answers: self._compared(answers, view_of(target, **view))[0]  # noqa: E731
            answers = once_up_to_date(ask, differ) if MAY_BE_LATE.search(str(target)) else ask()
            if answers[0] is answers[1]:
                return self._withhold(f"{method} {target}", answers[1])
        else:
            # At the same time, so that each is measured from the step before.
            with ThreadPoolExecutor(2) as pool:
                polls = [pool.submit(poll, side, method, target, payload, until, since) for side in self.sides]
                answers = [result.result() for result in polls]
        self._record(payload, method, target, answers, view_of(target, **view))
        for side, answer in zip(self.sides, answers):
            if until and not reached(answer, until):
                never = Disagreement("until", f"reached within {UNTIL_SECONDS_MAX} s", f"{side.name}: not reached")
                self.outcomes[-1].disagreements.append(never)
        return Step(self, answers)

    def _ask(self, method: str, *request) -> list:
        """The answers of both. If Quorate refuses what Consul would drop in part, its refusal stands for both."""
        early = exchange(self.reference, method, *request) if method == "GET" else None
        answer = exchange(self.subject, method, *request)
        if would_be_dropped(answer):
            return [answer, answer]
        return [early or exchange(self.reference, method, *request), answer]

    def _withhold(self, what: str, refusal: Answer) -> "Step":
        """Keeps a write from the reference, so that both sides go on with the same data. The refusal must be listed."""
        self.outcomes.append(Outcome(what, [Disagreement("refusal", "not sent", refusal.body.decode())]))
        return Step(self, [refusal, refusal])

    def peek(self, target: str, accepts) -> bool:
        """Whether each server answers with the wanted JSON; nothing is compared."""
        return all(reached(exchange(side, "GET", target, None, None, False), accepts) for side in self.sides)

    def own_node(self) -> str:
        """The name under which both servers registered themselves."""
        return self.reference.own_node

    def put_each(self, target: str, bodies: list[bytes]) -> "Step":
        """Sends each server its own body, such as an archive that it made itself."""
        answers = [exchange(side, "PUT", target, body, None, False) for side, body in zip(self.sides, bodies)]
        self._record(None, "PUT", target, answers, View())
        return Step(self, answers)

    def watch(self, questions: list[str], method: str, target: str, body=None, **view) -> None:
        """Parks all questions on both servers, does one write, and compares which questions it woke and with what answers."""
        with self._parked(questions, f"{method} {target}", **view):
            self.request(method, target, body)

    def watch_restore(self, questions: list[str], target: str, archives: list[bytes]) -> None:
        """Like `watch`, but with a restore as the write, which must wake every question whether its answer changed or not."""
        with self._parked(questions, f"PUT {target}", must_wake=True):
            self.put_each(target, archives)
            self.forget_indices()

    @contextmanager
    def _parked(self, questions: list[str], write: str, must_wake: bool = False, **view):
        watchers = [Watcher(side, question) for question in questions for side in self.sides]
        for watcher in watchers:
            watcher.look()
        for watcher in watchers:
            watcher.park()
        for watcher in watchers:
            watcher.sent.wait()
        # A question that arrives after the write is rightly answered at once. Servers take connections in order.
        for side in self.sides:
            with closing(Connection(side.connection.host, side.connection.port)) as last:
                last.request("GET", "/v1/status/leader")
        yield
        for watcher in watchers:
            watcher.join()
        for reference, subject in zip(watchers[::2], watchers[1::2]):
            self._judge(reference, subject, write, must_wake, view_of(subject.question, **view))

    def _judge(self, reference: "Watcher", subject: "Watcher", write: str, must_wake: bool, view: View) -> None:
        """The rules of waking: never miss a change, never wake where the reference does not, never answer late."""
        what = f"{subject.question} parked over {write}"
        found = []
        # Consul's streaming backend sleeps through a restore, so only Quorate is held to this.
        answers_all = must_wake
        must_wake = must_wake and (reference.woke or self.subject.laws is not None)
        if (must_wake or subject.changed()) and not subject.woke:
            found.append(Disagreement("wake-up", "woken" if reference.woke else "not woken", "missed a change"))
        if subject.woke and not subject.changed() and not reference.woke and not answers_all:
            found.append(Disagreement("wake-up", "not woken", "woken without a change"))
        if subject.seconds > WATCH_SECONDS + LATE_SECONDS_MAX:
            found.append(Disagreement("wake-up", f"{reference.seconds:.2f} s", f"{subject.seconds:.2f} s, too late"))
        normalizers = (self.reference.normalizer, self.subject.normalizer)
        # Consul sometimes wakes a question for nothing, and then returns the answer from before the write.
        for_nothing = reference.woke and not reference.changed() and subject.changed()
        if reference.answer and subject.answer and not for_nothing:
            differences, pairs = compare(reference.answer, subject.answer, normalizers, view)
            found += differences
            self._pairs += [IndexPair(f"{what}: {pair.place}", pair.reference, pair.subject) for pair in pairs]
            found += law_breaks(self.subject, "GET", subject.question, subject.answer)
        self.outcomes.append(Outcome(what, found, reference.shown(), subject.shown()))

    def _record(self, payload, method, target, answers, view) -> None:
        what = f"{method} {target}"
        found, pairs = self._compared(answers, view)
        self._pairs += [IndexPair(f"{what}: {pair.place}", pair.reference, pair.subject) for pair in pairs]
        if isinstance(answers[1], Answer):
            found += law_breaks(self.subject, method, self.subject.fill(target), answers[1])
        if payload:
            what += f"  {payload if len(payload) < 300 else payload[:300]!r}"
        self.outcomes.append(Outcome(what, found, *(shown(answer) for answer in answers)))

    def _compared(self, answers, view) -> tuple[list[Disagreement], list[IndexPair]]:
        if isinstance(answers[0], WireError) or isinstance(answers[1], WireError):
            texts = [str(answer) if isinstance(answer, WireError) else "answered" for answer in answers]
            return ([Disagreement("connection", *texts)] if texts[0] != texts[1] else []), []
        return compare(*answers, (self.reference.normalizer, self.subject.normalizer), view)

    def in_parallel(self, story, variants) -> None:
        """Runs `story(both, variant)` for all variants at the same time. Each must use servers of its own."""
        inner = [Both(*self.sides) for _ in variants]
        with ThreadPoolExecutor(len(inner)) as pool:
            list(pool.map(story, inner, variants))
        self.outcomes += [outcome for both in inner for outcome in both.outcomes]

    def forget_ids(self) -> None:
        """Numbers ids from 1 again, so that an id that only one side has shown doesn't fail all later steps."""
        for side in self.sides:
            side.normalizer.forget_ids()

    def agree(self, what: str, look) -> None:
        """Compares what `look(side)` returns, for things that no single answer shows."""
        reference, subject = (look(side) for side in self.sides)
        found = [] if reference == subject else [Disagreement(what, str(reference), str(subject))]
        self.outcomes.append(Outcome(what, found, str(reference), str(subject)))

    def finish(self) -> None:
        """The last comparison of a case: that its index fields have the same order on both sides."""
        wrong = misordered(self._pairs)
        if self._pairs:
            self.outcomes.append(Outcome("order of all index fields", [wrong] if wrong else []))

    def forget_indices(self) -> None:
        """A snapshot was restored: indices start again."""
        for side in self.sides:
            if side.laws:
                side.laws.forget()


@dataclass
class Step:
    """The two answers of one step."""

    both: Both
    answers: list

    def take(self, path: str) -> Taken:
        """The value at `path` (keys and positions joined by dots) of each server's JSON body."""
        mark = f"⟦{len(self.both.reference.taken)}⟧"
        for side, answer in zip(self.both.sides, self.answers):
            side.taken[mark] = lookup(answer, path)
        return Taken(mark)

    def bodies(self) -> list[bytes]:
        """The raw body of each server's answer."""
        return [answer.body if isinstance(answer, Answer) else b"" for answer in self.answers]

    def take_header(self, name: str) -> Taken:
        """The value of a header of each server's answer."""
        mark = f"⟦{len(self.both.reference.taken)}⟧"
        for side, answer in zip(self.both.sides, self.answers):
            side.taken[mark] = answer.header(name) if isinstance(answer, Answer) else None
        return Taken(mark)

    def took(self, least: float, most: float) -> "Step":
        """Each server must have answered within these seconds of being asked."""
        for side, answer in zip(self.both.sides, self.answers):
            seconds = answer.seconds if isinstance(answer, Answer) else 0.0
            if not least <= seconds <= most:
                late = Disagreement("seconds", f"{least} to {most}", f"{side.name}: {seconds:.3f}")
                self.both.outcomes[-1].disagreements.append(late)
        return self


class Watcher:
    """One question parked on one server, in a thread and on a connection of its own."""

    def __init__(self, side: Side, question: str):
        self.side, self.question, self.headers = side, side.fill(question), side.token_header()
        self.before: Answer | WireError | None = None
        self.answer: Answer | None = None
        self.woke, self.seconds = False, 0.0
        self.thread = threading.Thread(target=self._wait, daemon=True)
        self.sent = threading.Event()

    def look(self) -> None:
        """Asks without waiting, for the index to wait from."""
        self.before = exchange(self.side, "GET", self.question, None, None, False)

    def park(self) -> None:
        self.thread.start()

    def join(self) -> None:
        self.thread.join()

    def _wait(self) -> None:
        joint = "&" if "?" in self.question else "?"
        header = self.before.header if isinstance(self.before, Answer) else lambda _: None
        # For the agent's own services, the wait is on a hash of their content.
        content = header("X-Consul-ContentHash")
        since = f"hash={content}" if content else f"index={header('X-Consul-Index')}"
        target = f"{self.question}{joint}{since}&wait={int(WATCH_SECONDS * 1000)}ms"
        connection = Connection(self.side.connection.host, self.side.connection.port)
        try:
            self.answer = connection.request("GET", target, headers=self.headers, on_sent=self.sent.set)
            self.seconds = self.answer.seconds
            self.woke = self.seconds < WATCH_SECONDS
        except WireError:
            self.answer = None
        finally:
            self.sent.set()
            connection.close()

    def changed(self) -> bool:
        """Whether the answer at the end differs from the one before the write."""
        if self.answer is None or isinstance(self.before, WireError):
            return True
        before, after = (plain_answer(self.question, answer) for answer in (self.before, self.answer))
        return before != after

    def shown(self) -> str:
        if self.answer is None:
            return "no answer"
        woke = "woken" if self.woke else "not woken"
        return f"{woke} after {self.seconds:.3f} s\n{shown(self.answer)}"


def once_up_to_date(ask, differ):
    """Both answers. In a cluster, asks again for a moment while they differ."""
    give_up = time.monotonic() + LATE_SECONDS
    answers = ask()
    while PLACE and differ(answers) and time.monotonic() < give_up:
        time.sleep(0.02)  # polling interval; the loop ends on a condition
        answers = ask()
    return answers


def view_of(target, **options) -> View:
    """How the answers of a route are compared, before what a step asks for."""
    unordered = isinstance(target, str) and target.startswith(UNORDERED)
    return View(**{"unordered": unordered, **options})


def plain_answer(question: str, answer: Answer):
    """The part of an answer whose change a client would notice."""
    body = decoded(answer)
    if body is None or not view_of(question).unordered:
        return answer.status, answer.body
    return answer.status, in_order(body.value)


def exchange(side: Side, method, target, payload, headers, chunked) -> Answer | WireError:
    """One request to one server, or how the connection failed."""
    filled = [(name, side.fill(value)) for name, value in headers or []] + side.token_header()
    body = side.fill(payload)
    body = body.encode() if isinstance(body, str) else body
    try:
        return side.connection.request(method, side.fill(target), body, filled, chunked)
    except WireError as error:
        side.connection.close()
        return error


def poll(side: Side, method, target, payload, until, since=None) -> Answer | WireError:
    """Repeats a request until its JSON body is as wanted. The answer's seconds cover all attempts."""
    started = since or time.monotonic()
    while True:
        answer = exchange(side, method, target, payload, None, False)
        if isinstance(answer, WireError):
            return answer
        answer.seconds = time.monotonic() - started
        if answer.seconds > UNTIL_SECONDS_MAX or reached(answer, until):
            return answer
        time.sleep(0.02)  # polling interval; the loop ends on a condition


def reached(answer: Answer | WireError, until) -> bool:
    body = decoded(answer) if isinstance(answer, Answer) else None
    return body is not None and until(body.value)


def encoded(body):
    """A body as text or bytes: text unchanged, other values as JSON, taken values as they are."""
    if body is None or isinstance(body, (str, bytes)):
        return body
    return json.dumps(body, default=str, ensure_ascii=False)


def lookup(answer: Answer, path: str):
    """A value in a JSON body, or a text that shows in the next request that it was not there."""
    body = decoded(answer) if isinstance(answer, Answer) else None
    value = body.value if body else None
    for part in path.split("."):
        try:
            value = value[int(part)] if isinstance(value, list) else value[part]
        except (LookupError, TypeError, ValueError):
            return f"missing-{path}"
    return value


def law_breaks(side: Side, method: str, target, answer: Answer) -> list[Disagreement]:
    if side.laws is None or isinstance(target, bytes):
        return []
    return [Disagreement("index law", "holds", broken) for broken in side.laws.check(method, target, answer)]


def shown(answer) -> str:
    """An answer for the report."""
    if isinstance(answer, WireError):
        return str(answer)
    heads = "".join(f"\n{name}: {value}" for name, value in answer.headers)
    body = answer.body[:1200].decode("utf-8", "backslashreplace")
    more = f"… ({len(answer.body)} bytes)" if len(answer.body) > 1200 else ""
    return f"{answer.status} {answer.reason}{heads}\n\n{body}{more}"
