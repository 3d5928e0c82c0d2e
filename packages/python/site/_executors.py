"""Replaces the executors of `concurrent.futures`. Each task runs when it is submitted."""

from concurrent.futures import BrokenExecutor, Executor, Future

BrokenThreadPool = BrokenProcessPool = BrokenExecutor


class ThreadPoolExecutor(Executor):
    def __init__(self, max_workers=None, context=None, initializer=None, initargs=(), **options):
        if initializer:
            initializer(*initargs)

    def submit(self, function, /, *args, **kwargs):
        future = Future()
        try:
            future.set_result(function(*args, **kwargs))
        except Exception as error:
            future.set_exception(error)
        return future


ProcessPoolExecutor = ThreadPoolExecutor
