"""The loop that claims messages and starts their attempts."""

import asyncio
import math
import time
from collections.abc import Callable
from logging import ERROR, WARNING

from ._attempt import HOOK_FAILED, Attempt, Handler, vary
from ._database import Row
from ._errors import RestartError, StoppedError
from ._inbox import Inbox
from ._listener import listen
from ._tracing import untraced

MAX_ABANDONED = 100
# Hooks after the commit keep their place for this number of seconds, so that quick ones stay in order.
HOOK_TIME = 1
# Abandoned hooks keep their connections. This is their limit where no pool gives one.
MAX_HOOKS = 10
HOOK_STAYS = "a slow hook keeps its place, because no more connections can be spared: give its calls a time-out"
# A cancelled handler has this number of seconds to clean up, before it is reported or left behind.
CLEAN_UP = 1
# After this number of leases, a handler without a time limit counts as stuck.
STUCK_LEASES = 10
# A suspected message runs alone for up to QUIET seconds, once in QUIET_EVERY seconds.
QUIET, QUIET_EVERY = 3, 30


class Dispatcher:
    def __init__(self, inbox: Inbox, handler: Handler, is_stopped: Callable[[], bool], *, only_due: bool) -> None:
        self._inbox, self._options, self._handler = inbox, inbox.options, handler
        self._is_stopped, self._only_due = is_stopped, only_due
        self._running: dict[Attempt, asyncio.Task[None]] = {}
        # Handlers that still run although their attempts have ended.
        self._abandoned: dict[Attempt, asyncio.Task[None]] = {}
        self._limit = self._options.max_concurrency
        self._quiet_since = -math.inf
        self._grace_ends = math.inf
        self._processed = self._failed_claims = 0
        self._first_failure: BaseException | None = None
        self.wake = asyncio.Event()
        self._claim_problem: str | None = None

    def problem(self) -> str | None:
        """Other threads call it too."""
        return self._claim_problem or self._handler_problem()

    async def run(self) -> int:
        listens = self._options.listen and self._inbox.adapter.can_listen and not self._only_due
        with untraced():
            listener = asyncio.create_task(listen(self._inbox, self._on_notification)) if listens else None
        watcher = asyncio.create_task(self._watch())
        hook_watcher = asyncio.create_task(self._watch_hooks())
        deadlines = asyncio.create_task(self._inbox.deadlines.enforce())
        try:
            await self._dispatch()
        finally:
            if listener:
                listener.cancel()
            self._grace_ends = time.monotonic() + self._options.shutdown_grace
            if self._running:
                await asyncio.wait(self._running.values(), timeout=self._options.shutdown_grace)
            for attempt in self._running:
                attempt.cancel(StoppedError("the worker stops"))
            await asyncio.gather(*self._running.values())
            watcher.cancel()
            hook_watcher.cancel()
            if hooks := self._abandoned_hooks():
                await asyncio.wait(hooks, timeout=self._grace_ends - time.monotonic())
            if self._abandoned:
                await asyncio.wait(self._abandoned.values(), timeout=CLEAN_UP)
            if listener:
                await asyncio.wait([listener], timeout=1)
            deadlines.cancel()
            await asyncio.wait([deadlines])
        if self._first_failure is not None:
            raise self._first_failure
        return self._processed

    def _handler_problem(self) -> str | None:
        options, abandoned = self._options, list(self._abandoned)
        begun_before = time.monotonic() - STUCK_LEASES * options.lease
        stuck = [it for it in self._running.copy() if it.claimed < begun_before and not it.has_time_limit()]
        if len(abandoned) >= MAX_ABANDONED:
            reason, oldest = f"{MAX_ABANDONED} abandoned handlers still run", abandoned[0]
        elif len(stuck) >= options.max_concurrency:
            reason, oldest = f"all handlers have run for more than {STUCK_LEASES} leases", stuck[0]
        else:
            return None
        return f"takes no messages: {reason}, the oldest for message {oldest.row['id']}"

    def _has_overdue_lease(self) -> bool:
        """Says whether a claim or an eviction would hit one of the worker's own attempts."""
        return any(attempt.lease and attempt.lease.is_overdue() for attempt in self._running)

    async def _watch(self) -> None:
        """Ends the sessions of lost workers, and logs when this one has stopped taking messages."""
        logged = None
        while True:
            await asyncio.sleep(self._options.lease / 3)
            if (problem := self._handler_problem()) and not logged:
                self._inbox.report(ERROR, problem, None)
            logged = problem
            if self._inbox.dialect != "sqlite" and not self._has_overdue_lease():
                try:
                    await self._inbox.evict()
                except Exception as error:  # noqa: BLE001 - Each driver has errors of its own.
                    self._inbox.report(WARNING, "cannot end the sessions of lost workers", None, error)

    def _abandoned_hooks(self) -> list[asyncio.Task[None]]:
        return [task for attempt, task in self._abandoned.items() if attempt.committed_at]

    async def _watch_hooks(self) -> None:
        """Frees the places of slow hooks, but leaves half of the pool's other connections to the application."""
        pool = self._inbox.adapter.connections
        limit = (pool - self._options.max_concurrency) // 2 if pool else MAX_HOOKS
        kept: list[Attempt] = []
        while self._inbox.adapter.runs_hooks:
            await asyncio.sleep(HOOK_TIME / 2)
            now = time.monotonic()
            slow = [it for it in self._running if it.committed_at and now - it.committed_at > HOOK_TIME]
            free = 0 if self._only_due else limit - len(self._abandoned_hooks())
            for attempt in slow if now >= self._grace_ends else slow[:free]:
                attempt.leave_hooks()
            for attempt in slow[free:]:
                if attempt not in kept and not self._only_due:
                    self._inbox.report(WARNING, HOOK_STAYS, attempt.row)
            kept = slow

    def _on_notification(self) -> None:
        if not self._failed_claims:
            self.wake.set()

    async def _dispatch(self) -> None:
        options = self._options
        # After a claim that found nothing, the worker looks for further aggregates only once per poll interval.
        running_at_empty_claim, next_poll = 0, 0.0
        while not self._is_stopped():
            self.wake.clear()
            pause, running = vary(options.poll_interval, 0.1), len(self._running)
            if self._quiet_left() <= 0:
                self._limit = options.max_concurrency
            if len(self._abandoned) >= MAX_ABANDONED:
                if self._only_due:
                    return
            elif running < self._limit and not self._has_overdue_lease():
                rows, claimed = [], time.monotonic()
                try:
                    rows = await self._inbox.claim(self._limit - running)
                    self._limit, self._failed_claims, self._claim_problem = options.max_concurrency, 0, None
                except Exception as error:
                    if self._only_due:
                        raise
                    pause = min(options.poll_interval * 2 ** min(self._failed_claims, 5), 30)
                    self._failed_claims += 1
                    self._claim_problem = f"cannot read the inbox: {self._inbox.describe(error)}"
                    self._inbox.report(ERROR, "cannot read the inbox", None, error)
                for row in await self._admit(rows):
                    attempt = Attempt(self._inbox, row, claimed, self._handler)
                    self._running[attempt] = asyncio.create_task(self._finish(attempt))
                if not rows:
                    if self._only_due and running == 0:
                        return
                    running_at_empty_claim, next_poll = running, time.monotonic() + pause
                elif len(self._running) < self._limit:
                    pause = next_poll - time.monotonic() if 0 < len(self._running) == running_at_empty_claim else 0
            if self._limit < options.max_concurrency:
                pause = min(pause, self._quiet_left())
            timer = asyncio.get_running_loop().call_later(pause, self.wake.set)
            await self.wake.wait()
            timer.cancel()

    def _quiet_left(self) -> float:
        return self._quiet_since + QUIET - time.monotonic()

    def _is_suspect(self, row: Row) -> bool:
        return bool(row["crashes"] >= 2 or 0 < row["crashes"] == self._options.max_crashes - 1)

    async def _admit(self, rows: list[Row]) -> list[Row]:
        """Returns the messages that may start. It settles the others first, because a handler may end the process."""
        starting: list[Row] = []
        for row in rows:
            if (crashes := row["crashes"]) >= self._options.max_crashes:
                reason = f"its worker ended without an outcome {crashes} times in a row; see why, then replay it"
                self._inbox.report(ERROR, "message ended its worker too often, it is a dead letter now", row)
                await self._inbox.dead_letter(row, f"crashes: {reason}")
            elif crashes and row["attempt"] >= self._options.max_attempts:
                self._inbox.report(ERROR, "message lost its lease too often, it is a dead letter now", row)
                await self._inbox.dead_letter(row, "handler: lost its lease in its last attempt")
            elif self._is_stopped():
                await self._inbox.settle("release", row)
            elif not self._is_suspect(row):
                starting.append(row)
            elif any(map(self._is_suspect, [*starting, *(attempt.row for attempt in self._running)])):
                # Two suspects never share a process, so only the guilty one gets further crashes.
                await self._inbox.settle("postpone", row, delay_ms=1000)
            elif self._request_quiet() and (len(rows) > 1 or self._running):
                await self._inbox.settle("release", row)
            else:
                starting.append(row)
        return starting

    def _request_quiet(self) -> bool:
        """Keeps other messages from starting, unless they have waited for a suspect recently."""
        if time.monotonic() - self._quiet_since > QUIET_EVERY:
            self._quiet_since = time.monotonic()
        if is_quiet := self._quiet_left() > 0:
            self._limit = 1
        return is_quiet

    async def _finish(self, attempt: Attempt) -> None:
        try:
            if (failure := await attempt.finish()) is None:
                self._processed += 1
            elif self._only_due and self._first_failure is None and not isinstance(failure, RestartError):
                self._first_failure = failure
        finally:
            del self._running[attempt]
            if not attempt.work.done():
                self._abandoned[attempt] = asyncio.create_task(self._abandon(attempt))
            self.wake.set()

    async def _abandon(self, attempt: Attempt) -> None:
        await asyncio.wait([attempt.work], timeout=CLEAN_UP)
        if not attempt.work.done():
            if attempt.committed_at:
                self._inbox.report(WARNING, "abandoned a hook that still runs after its transaction", attempt.row)
            else:
                self._inbox.report(WARNING, "abandoned a handler that ignores its cancellation", attempt.row)
            await asyncio.wait([attempt.work])
        if attempt.committed_at and (failure := await attempt.work) is not None:
            self._inbox.report(ERROR, HOOK_FAILED, attempt.row, failure)
        del self._abandoned[attempt]
        self.wake.set()
