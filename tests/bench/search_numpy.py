"""The CPU time in which NumPy finds the 10 nearest vectors on one thread, to compare with `search_bench vectors`."""

import argparse
import os
import time


def main() -> None:
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("count", type=int)
    parser.add_argument("dimensions", type=int)
    args = parser.parse_args()
    os.environ["OPENBLAS_NUM_THREADS"] = "1"  # read at the import
    import numpy

    vectors = numpy.random.default_rng(1).random((args.count, args.dimensions), dtype=numpy.float32) - 0.5
    vectors /= numpy.linalg.norm(vectors, axis=1, keepdims=True)
    began, runs = time.process_time(), 0
    while time.process_time() - began < 0.5:
        numpy.argpartition(vectors @ vectors[-1], -10)
        runs += 1
    print(f"10 nearest, NumPy {numpy.__version__}: {(time.process_time() - began) / runs * 1e6:.1f} us")


if __name__ == "__main__":
    main()
