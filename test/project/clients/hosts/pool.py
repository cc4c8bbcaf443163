"""`pool.py POOL METHOD FUNCTION` runs two workers that buy with that function of `shop`."""

import multiprocessing
import sys
from concurrent.futures import ProcessPoolExecutor

import shop

if __name__ == "__main__":
    kind, method, function = sys.argv[1:]
    context = multiprocessing.get_context(method)
    with context.Pool(2) if kind == "Pool" else ProcessPoolExecutor(2, context) as pool:
        list(pool.map(shop.work, [getattr(shop, function)] * 2, chunksize=1))
