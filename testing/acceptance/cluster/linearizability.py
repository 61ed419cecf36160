"""Checks whether what clients saw of one object can be explained by calls that took effect one at a time, each between
its call and its answer.

The search is Wing and Gong's, with Lowe's cache: take a call that no other must precede, see whether the model allows
its answer, go on from there, and go back when that leads nowhere. The same calls leading to the same state are never
tried twice.

A call whose outcome is unknown may take effect at any time after it was made, or never. An outage leaves dozens of
them, and trying each subset would never end. Three rules prevent that, and none of them loses an order:

- In an order with as few such calls as possible, each is followed by one whose outcome depends on it.
- Of those that do the same, the oldest is as good as any. Writes of values that nobody has seen all do the same.
- A position is no better than one that was reached with only some of the same such calls.
"""

import collections
import math
from typing import Any, NamedTuple

# Histories of a few clients need a few steps per call. Beyond this the search is not worth its time.
STEPS_MAX = 2_000_000
# The calls shown around a contradiction.
CALLS_SHOWN = 25

UNKNOWN = object()
IMPOSSIBLE = object()
UNSEEN = object()


class Contradiction(Exception):
    """No order of the calls explains the answers."""


class Call(NamedTuple):
    """A call as its client saw it, in seconds; without an answer, `answered` is infinite and `answer` UNKNOWN."""

    client: str
    called: float
    what: tuple
    answered: float = math.inf
    answer: Any = UNKNOWN

    def __str__(self) -> str:
        what = " ".join(str(part) for part in self.what)
        if self.answer is UNKNOWN:
            return f"{self.called:10.4f} ..            {self.client}: {what} -> unknown"
        return f"{self.called:10.4f} .. {self.answered:10.4f} {self.client}: {what} -> {self.answer}"


def step_register(state, what: tuple, answer):
    """A key whose values are unique. Returns the state after a call, or IMPOSSIBLE if this answer can't be given.

    The calls are `get`, `put VALUE`, `delete`, and `cas VALUE EXPECTED`, where `None` stands for an absent key.
    """
    match what:
        case ("get",):
            after, right = state, state
        case ("put", value):
            after, right = value, True
        case ("delete",):
            after, right = None, True
        case ("cas", value, expected):
            right = state == expected
            after = value if right else state
    return after if answer is UNKNOWN or answer == right else IMPOSSIBLE


def step_lock(state, what: tuple, answer):
    """A lock. The state is its holder and the sessions that have certainly ended, which never hold it again.

    The calls are `get`, which shows the holder, `acquire SESSION`, `release SESSION` and `end SESSION`. A session that
    may end by itself has an `end` without an answer, called at the earliest moment at which that could happen.
    """
    holder, ended = state or (None, frozenset())
    right = True
    match what:
        case ("get",):
            right = holder
        case ("acquire", session):
            right = session not in ended and holder in (None, session)
            holder = session if right else holder
        case ("release", session):
            right = holder == session
            holder = None if right else holder
        case ("end", session):
            holder = None if holder == session else holder
            ended = ended if answer is UNKNOWN else ended | {session}
    return (holder, ended) if answer is UNKNOWN or answer == right else IMPOSSIBLE


def blurred(calls: list[Call]) -> list[Call]:
    """The same history with one value for all that were neither read nor expected. No call can tell those apart."""
    seen = {call.answer for call in calls if call.what == ("get",)}
    seen |= {call.what[2] for call in calls if call.what[0] == "cas"}

    def blur(verb: str, *values) -> tuple:
        return (verb, UNSEEN, *values[1:]) if verb in ("put", "cas") and values[0] not in seen else (verb, *values)

    return [call._replace(what=blur(*call.what)) for call in calls]


class Search:
    """The search through one history."""

    def __init__(self, step, calls: list[Call]):
        self.step = step
        calls = sorted(blurred(calls), key=lambda call: call.called)
        self.answered = [call for call in calls if call.answer is not UNKNOWN]
        self.unanswered = [call for call in calls if call.answer is UNKNOWN and call.what != ("get",)]
        # The answered calls that are not taken yet: a linked list, closed to a ring by 0. Taking one out and putting it
        # back costs nothing, as long as the last one taken out is the first one put back.
        count = len(self.answered)
        self.following = [*range(1, count + 1), 0]
        self.preceding = [count, *range(count)]
        # For the answered calls that were taken and the state after them: the sets of other calls that it took.
        self.tried = collections.defaultdict(list)

    def explains(self) -> bool:
        """Whether there is an order that explains all answers."""
        state, unused, taken = None, UNKNOWN, 0
        path, steps = [], 0
        candidates = self._candidates(taken)
        while self.following[0] != 0:
            steps += 1
            if steps > STEPS_MAX:
                raise Contradiction(f"no order was found in {STEPS_MAX} steps; that says nothing about the answers")
            number = next(candidates, None)
            if number is None:
                if not path:
                    return False
                number, state, unused, taken, candidates = path.pop()
                self._put_back(number)
                continue
            after, unused_after = self._take(number, state, unused)
            position = (taken | 1 << number, after, unused_after)
            if after is IMPOSSIBLE or not self._is_new(*position):
                continue
            path.append((number, state, unused, taken, candidates))
            taken, state, unused = position
            self._take_out(number)
            candidates = self._candidates(taken)
        return True

    def _candidates(self, taken: int):
        """The calls that may come next: those that began before the first remaining answer. Numbers from 1 on are of
        answered calls; those without an answer come after them."""
        first_answer, place = math.inf, self.following[0]
        while place != 0 and self.answered[place - 1].called <= first_answer:
            first_answer = min(first_answer, self.answered[place - 1].answered)
            place = self.following[place]
        place = self.following[0]
        while place != 0 and self.answered[place - 1].called <= first_answer:
            yield place
            place = self.following[place]
        offered = set()
        for number, call in enumerate(self.unanswered, len(self.answered) + 1):
            if call.called > first_answer:
                return
            if not taken >> number & 1 and call.what not in offered:
                offered.add(call.what)
                yield number

    def _is_new(self, taken: int, state, unused) -> bool:
        """Whether a position is worth a try. If so, it is not worth a second one."""
        unanswered, answered = divmod(taken, 2 << len(self.answered))
        earlier = self.tried[answered, state, unused]
        if any(fewer & unanswered == fewer for fewer in earlier):
            return False
        earlier.append(unanswered)
        return True

    def _take(self, number: int, state, unused):
        """The state after a call. `unused` is the state before the last call, if that had no answer: then this one's
        outcome must depend on it."""
        is_answered = number <= len(self.answered)
        call = self.answered[number - 1] if is_answered else self.unanswered[number - len(self.answered) - 1]
        after = self.step(state, call.what, call.answer)
        is_useless = unused is not UNKNOWN and self.step(unused, call.what, call.answer) == after
        if is_useless or not is_answered and after == state:
            return IMPOSSIBLE, UNKNOWN
        return after, UNKNOWN if is_answered else state

    def _take_out(self, number: int) -> None:
        if number <= len(self.answered):
            before, after = self.preceding[number], self.following[number]
            self.following[before], self.preceding[after] = after, before

    def _put_back(self, number: int) -> None:
        """In the reverse order of `_take_out`."""
        if number <= len(self.answered):
            self.following[self.preceding[number]] = self.preceding[self.following[number]] = number


def check(step, calls: list[Call]) -> None:
    """Fails unless an order of the calls explains all their answers, and then shows where it stops to do so."""
    if Search(step, calls).explains():
        return
    answered = sorted((call for call in calls if call.answer is not UNKNOWN), key=lambda call: call.answered)
    low, high = 0, len(answered)
    while high - low > 1:
        middle = (low + high) // 2
        low, high = (
            (middle, high) if Search(step, until(calls, answered[middle - 1].answered)).explains() else (low, middle)
        )
    culprit = answered[high - 1]
    before = [call for call in sorted(calls, key=lambda call: call.called) if call.called <= culprit.answered]
    shown = "\n".join(f"{'>' if call is culprit else ' '} {call}" for call in before[-CALLS_SHOWN:])
    raise Contradiction(f"the marked answer can't be explained, whatever the order of the calls:\n{shown}")


def until(calls: list[Call], moment: float) -> list[Call]:
    """The history as it was known at a moment."""
    begun = (call for call in calls if call.called <= moment)
    return [call if call.answered <= moment else Call(call.client, call.called, call.what) for call in begun]
