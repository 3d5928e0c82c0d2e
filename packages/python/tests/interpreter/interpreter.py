"""Uses the standard library's machine code, and the adaptations to WASI."""

import asyncio
import concurrent.futures
import decimal
import os
import platform
import shutil
import sqlite3
import zlib

assert os.getcwd() == "/in/tests"
assert zlib.crc32(b"123456789") == 0xCBF43926
assert str(decimal.Decimal(2).sqrt()) == "1.414213562373095048801688724"
assert sqlite3.connect(":memory:").execute("select 6 * 7").fetchone() == (42,)
assert os.path.getsize(shutil.copy("interpreter.py", "/tmp")) == os.path.getsize(__file__)
with concurrent.futures.ThreadPoolExecutor() as pool:
    assert list(pool.map(abs, [-1, -2])) == [1, 2]


async def race():
    tasks = [asyncio.sleep(0.02, "slow"), asyncio.to_thread(str, "quick")]
    return [await task for task in asyncio.as_completed(tasks)]


assert asyncio.run(race()) == ["quick", "slow"]
print(f"Python {platform.python_version()} passed")
