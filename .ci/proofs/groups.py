"""Runs groups of tests side by side."""

import os
from collections.abc import Callable
from concurrent.futures import FIRST_COMPLETED, Future, ThreadPoolExecutor, wait

from checks import Check
from table import Row

# Maximum number of groups that run at once. Their tests often wait for nodes and servers, so there are more groups
# than cores. Each group already runs one test for each core, so a large machine must not multiply the two.
PARALLEL_GROUPS_MAX = int(os.environ.get("ASSIZE_PARALLEL_GROUPS") or 3)


def with_needs(groups: list[Check], checks: dict[str, Check]) -> list[Check]:
    """Inserts each group that others need before the first of them."""
    ordered: dict[str, Check] = {}
    for group in groups:
        needed = with_needs([checks[need] for need in group.needs], checks)
        ordered |= {check.name: check for check in [*needed, group]}
    return list(ordered.values())


def longest_first(groups: list[Check], rows: dict[str, Row]) -> list[Check]:
    """With this order, only short groups are left at the end, so no core waits long for the others."""
    def seconds(name: str) -> int:
        return rows[name].seconds if name in rows else 0

    return sorted(groups, key=lambda group: -sum(map(seconds, [group.name, *group.needs])))


def run(groups: list[Check], attempt: Callable[[Check], object]) -> None:
    """Calls `attempt` for the groups in their order. A group lets later ones pass until those that it needs have ended.

    `groups` must include the needed groups.
    """
    waiting = list(groups)
    running: dict[Future[object], Check] = {}
    ended: set[str] = set()
    with ThreadPoolExecutor(PARALLEL_GROUPS_MAX) as pool:
        while waiting or running:
            ready = [group for group in waiting if ended.issuperset(group.needs)]
            for group in ready[:PARALLEL_GROUPS_MAX - len(running)]:
                waiting.remove(group)
                running[pool.submit(attempt, group)] = group

            for future in wait(running, return_when=FIRST_COMPLETED).done:
                ended.add(running.pop(future).name)
                future.result()
