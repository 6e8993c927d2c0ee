"""Tries every order of events on two sites, with the functions that the product runs (site_rule.py).

A site is its leader and its etcd. A report or a reply arrives at any later time, or never. Time passes in whole fencing
periods, and a site stops writing as soon as the rule says so. Elections within a site are in `fast_failover_model`.
"""

import gc
import math
from collections import deque
from collections.abc import Iterator
from functools import cache
from typing import Any, NamedTuple
from unittest import mock

import site_rule as rule
from site_rule import Knowledge, Report

NAMES = ("east", "west")
NOW, LONG_AGO = 0.0, -math.inf


class Handover(dict[str, Any]):
    def __hash__(self) -> int:  # type: ignore[override]
        return hash(tuple(self.values()))


class Exchange(NamedTuple):
    report: Report
    started: float | None  # None if the sender has restarted, and no longer waits for the reply
    reply: Report | None = None


class Site(NamedTuple):
    term: int = 0
    alone: bool = False
    handover: Handover | None = None
    is_standby: bool = False
    is_writing: bool = False
    position: int = 1
    known: Knowledge = Knowledge()
    heard_at: float = NOW
    exchange: Exchange | None = None
    # For the checks only: this primary site has restarted after the other one replaced it.
    was_replaced: bool = False


class State(NamedTuple):
    sites: tuple[Site, ...]
    # What operators have done: `switchover`, `failover`, or `failover` from a site that was alone, and so not fenced.
    commands: tuple[str, ...] = ()


@cache
def report_of(site: Site, name: str) -> Report:
    fields = (site.term, site.alone, site.handover, site.is_standby)
    return Report(name, *fields, is_leader=True, is_writable=site.is_writing, system="7", position=site.position)


def learn(site: Site, **facts: Any) -> Site:
    return site._replace(known=site.known._replace(**facts))


def become_standby(site: Site, term: int, handover: Handover | None = None) -> Site:
    known = site.known if site.is_standby else Knowledge(site.known.highest_term)
    return Site(term, False, handover, True, False, site.position, known, site.heard_at, site.exchange)


def become_primary(site: Site, term: int, alone: bool) -> Site:
    site = site._replace(term=term, alone=alone, handover=None, is_standby=False, was_replaced=False)
    return learn(site, **rule.AFTER_PROMOTION)


@cache
def receive(site: Site, name: str, other: Report) -> Site:
    """As `SiteLink.receive`."""
    site = learn(site, highest_term=max(site.known.highest_term, other.term))
    if not other.is_standby and other.term >= site.term:
        site = site._replace(heard_at=NOW)
    match rule.decide(report_of(site, name), other):
        case "follow":
            return become_standby(site, other.term)
        case "promote":
            return become_primary(site, other.term, alone=False)
        case "pair":
            return site._replace(alone=False)
    return site


@cache
def end_exchange(site: Site, name: str, reply: Report | None) -> Site:
    """As `SiteLink.exchange_with`."""
    assert site.exchange
    sent, started, _ = site.exchange
    site = site._replace(exchange=None)
    if started is None:
        return site
    site = learn(site, has_asked=True)
    if reply is None:
        return site
    if not sent.is_standby and rule.confirms(sent, reply):
        site = learn(site, confirmed_at=started)
    if reply.term > sent.term:
        site = learn(site, highest_term=max(site.known.highest_term, reply.term))
    return receive(site, name, reply) if rule.decide(sent, reply) else site


@cache
def let_time_pass(site: Site) -> Site:
    if site.exchange and site.exchange.started is not None:
        site = site._replace(exchange=site.exchange._replace(started=LONG_AGO))
    return learn(site._replace(heard_at=LONG_AGO), confirmed_at=None if site.known.confirmed_at is None else LONG_AGO)


@cache
def normalize(site: Site) -> Site:
    """Drops what no later event depends on, so that there are fewer states."""
    known = Knowledge() if site.is_standby else site.known._replace(has_asked=site.known.has_asked and site.alone)
    exchange = site.exchange
    if exchange and exchange.reply:
        reply = exchange.reply._replace(position=0, alone=False)
        exchange = None if exchange.started is None else exchange._replace(reply=reply)
    if exchange and exchange.report.is_standby and exchange.started is not None:
        exchange = exchange._replace(started=LONG_AGO)
    return site._replace(known=known._replace(highest_term=max(site.term, site.known.highest_term)), exchange=exchange)


class Model:
    def __init__(self, fencing: float | None, max_commands: int) -> None:
        self.fencing, self.max_commands = fencing, max_commands

    def may_write(self, site: Site) -> bool:
        state = {"term": site.term, "alone": site.alone}
        return not site.is_standby and rule.may_write(state, site.known, self.fencing, NOW)

    def protocol(self, me: Site, other: Site, name: str, peer: str) -> Iterator[tuple[str, Site, Site]]:
        """What a site does by itself while nothing fails."""
        if me.is_writing != self.may_write(me):
            changed = learn(me._replace(is_writing=not me.is_writing), has_seen_primary=True)
            yield "stops writing" if me.is_writing else "starts writing", changed, other
        if me.is_standby and me.position < other.position:
            yield "replays", me._replace(position=other.position), other
        if me.exchange is None:
            if not me.is_standby or me.handover:
                yield "reports", me._replace(exchange=Exchange(report_of(me, name), NOW)), other
        elif me.exchange.reply is None:
            answered = me._replace(exchange=me.exchange._replace(reply=report_of(other, peer)))
            yield "is heard", answered, receive(other, peer, me.exchange.report)
        else:
            yield "gets the reply", end_exchange(me, name, me.exchange.reply), other

    def faults(self, me: Site, other: Site, name: str, peer: str) -> Iterator[tuple[str, Site, Site]]:
        if me.exchange:
            yield "gets no reply", end_exchange(me, name, None), other
            stale = Report(peer, is_standby=True, system="7", has_lease=False)
            yield "gets a reply from a node without etcd", end_exchange(me, name, stale), other
        started = me._replace(
            is_writing=False, heard_at=NOW, exchange=me.exchange and me.exchange._replace(started=None)
        )
        was_replaced = not me.is_standby and not me.alone and other.term > me.term
        yield "restarts", started._replace(known=Knowledge(), was_replaced=was_replaced), other
        yield (
            "elects another node",
            started._replace(known=Knowledge(has_seen_primary=me.known.has_seen_primary)),
            other,
        )
        if self.fencing:
            yield "waits for a fencing period", let_time_pass(me), let_time_pass(other)

    def commands(self, me: Site, other: Site, peer: str, clock: int) -> Iterator[tuple[str, Site]]:
        if me.is_writing and other.is_standby and other.term == me.term:
            # The product also waits until the candidate has the last record. The rule must not depend on that.
            stopped = me._replace(position=max(me.position, other.position) + 1)
            yield "switchover", become_standby(stopped, me.term + 1, Handover(to=peer, lsn=stopped.position - 1))
        if me.is_standby and (not self.fencing or me.heard_at == LONG_AGO):
            yield "unfenced failover" if other.alone else "failover", become_primary(me, clock, alone=True)

    def events(self, state: State) -> Iterator[tuple[str, State]]:
        for order in (1, -1):
            (me, other), (name, peer) = state.sites[::order], NAMES[::order]
            for event, *sites in (*self.protocol(me, other, name, peer), *self.faults(me, other, name, peer)):
                yield f"{name} {event}", State(tuple(map(normalize, sites[::order])), state.commands)
            if len(state.commands) < self.max_commands:
                for command, after in self.commands(me, other, peer, clock=10 * (1 + len(state.commands))):
                    yield f"{command} on {name}", State((normalize(after), other)[::order], (*state.commands, command))

    def settle(self, sites: tuple[Site, ...]) -> tuple[Site, ...]:
        """Lets the sites take turns without any further fault."""
        for _ in range(16):
            for names in (NAMES, NAMES[::-1]):
                _, me, other = next(self.protocol(sites[0], sites[1], *names), ("", *sites))
                sites = other, me
        return sites

    def violation(self, state: State) -> str:
        writers = [each for each in state.sites if each.is_writing and self.may_write(each)]
        is_planned = set(state.commands) <= {"switchover"}
        if len(writers) == 2 and (is_planned or self.fencing and "unfenced failover" not in state.commands):
            return "both sites write"
        if is_planned and any(each.position < max(site.position for site in state.sites) for each in writers):
            return "a switchover has lost WAL"
        if any(each.was_replaced for each in writers):
            return "a site that was replaced writes after its restart"
        if not any(each.exchange for each in state.sites):
            term = max(each.term for each in state.sites)
            roles = {(each.is_writing, each.is_standby, each.alone, each.term) for each in self.settle(state.sites)}
            if roles != {(True, False, False, term), (False, True, False, term)}:
                return "the sites never agree on one primary"
        return ""

    def search(self) -> tuple[int, list[str]]:
        """The number of states, and the shortest way to a violation, if there is one."""
        gc.disable()  # there is nothing to collect, and ever more to scan
        for each in (receive, end_exchange):  # a test may have replaced a rule
            each.cache_clear()
        start = State((Site(), Site(is_standby=True)))
        ahead: deque[tuple[State, tuple[str, ...]]] = deque([(start, ())])
        seen = {start}
        while ahead:
            state, trace = ahead.popleft()
            if violation := self.violation(state):
                return len(seen), [*trace, violation]
            for event, after in self.events(state):
                if after not in seen:
                    seen.add(after)
                    ahead.append((after, (*trace, event)))
        return len(seen), []


def ignoring(function: str, argument: int, **fields: Any) -> Any:
    """Removes a safeguard: this function of the rule sees constant values in one of its arguments."""
    original = getattr(rule, function)

    def changed(*arguments: Any) -> Any:
        return original(*(each._replace(**fields) if at == argument else each for at, each in enumerate(arguments)))

    return mock.patch.object(rule, function, changed)


SAFEGUARDS = {
    "a confirmation needs a lease": (ignoring("confirms", 1, has_lease=True), None, 1),
    "a restarted site asks first": (ignoring("may_write", 1, has_seen_primary=True), None, 1),
    "a confirmation expires": (ignoring("may_write", 1, confirmed_at=NOW), 1, 1),
    "the candidate has all WAL": (ignoring("decide", 0, position=99), None, 1),
    "the lower term follows": (ignoring("decide", 1, is_writable=False), None, 1),
    "a handover is no confirmation": (mock.patch.dict(rule.AFTER_PROMOTION, confirmed_at=NOW), 1, 2),
}

if __name__ == "__main__":
    for safeguard, (removal, fencing, commands) in SAFEGUARDS.items():
        with removal:
            trace = Model(fencing, commands).search()[1]
        print(f"without it, that {safeguard}: {'; '.join(trace) or 'no fault'}", flush=True)
    for fencing in (None, 1):
        found, trace = Model(fencing, max_commands=2).search()
        print(f"fencing {'on' if fencing else 'off'}: {found} states, {'; '.join(trace) or 'no fault'}", flush=True)
