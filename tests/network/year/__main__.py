"""Applies random events to a group of real nodes, and checks its promises. See docs/contributing/testing.md."""

import argparse
import itertools
import sys
import time

import events
import promises
from world import ASSIZE, World, enter_namespaces


def run(history, released):
    """Returns the broken promise and the events up to it, or None. A promise's name stands before a colon."""
    with World(released if "upgrade" in history else ASSIZE) as world:
        done = []
        try:
            promises.settle(world.begin())
            for event in history:
                print(f"  {event}", flush=True)
                done.append(event)
                name, *arguments = event.split()
                apply = promises.settle if name == "settle" else getattr(events, name)
                for argument in arguments:
                    apply(world, argument)
                if not arguments:
                    apply(world)
                if name in ("wait", "lie", "damage"):
                    promises.check_upgrade(world)
            promises.settle(world)

            # The group must also be able to deliver a fix.
            print("  a last fix", flush=True)
            promises.publish_fix(world)
            promises.settle(world)
        except AssertionError as error:
            print(world.logs(), *(f"--- alerts of {name}\n{world.inbox(one)}" for name, one in world.running.items()))
            return str(error), done
    return None


def shorten(history, promise, released, seconds):
    """Leaves out ever smaller parts of a history, as long as the same promise breaks."""
    end = time.monotonic() + seconds
    size = len(history)
    while size := size // 2:
        start = 0
        while start < len(history) and time.monotonic() < end:
            failure = run(history[:start] + history[start + size:], released)
            if failure and failure[0].split(":")[0] == promise:
                history = failure[1]
            else:
                start += size
    return history


def main():
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("seeds", nargs="*", type=int)
    parser.add_argument("--minutes", type=float, help="go on with the seeds after the last one for this long")
    parser.add_argument("--length", type=int, default=12, help="the number of events for each seed")
    parser.add_argument("--events", help="run these events, separated by commas, instead of a seed's")
    parser.add_argument("--released", help="an earlier executable, with which the groups of odd seeds begin")
    parser.add_argument("--shorten", type=float, default=15, metavar="MINUTES", help="the time to shorten a failure")
    options = parser.parse_args()
    enter_namespaces()

    seeds = options.seeds or [int(time.time())]
    end = time.monotonic() + 60 * (options.minutes or 0)
    further = itertools.takewhile(lambda _: time.monotonic() < end, itertools.count(seeds[-1] + 1))
    passed = failed = 0
    for seed in itertools.chain(seeds, further):
        history = events.history(seed, options.length, options.released and seed % 2)
        if options.events:
            history = [event.strip() for event in options.events.split(",")]
        print(f"seed {seed}", flush=True)

        if failure := run(history, options.released):
            failed += 1
            reason, history = failure
            print(f"FAILED: seed {seed}: {reason}", flush=True)
            history = shorten(history, reason.split(":")[0], options.released, 60 * options.shorten)
            print(f"seed {seed} fails with --events '{', '.join(history)}'", flush=True)
        else:
            passed += 1

    print(f"{passed} passed, {failed} failed")
    sys.exit(failed > 0)


main()
