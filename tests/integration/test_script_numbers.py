"""Scripts compute the numbers of x86-64 on every processor. tests/package/tarballs.py asks an arm64 node the same."""

from cluster import RespError
from harness import cluster_test, expect_equal

LOWEST = -2**63
RESULTS = {
    "return tostring(1 % 0.1)": b"0",
    "return {1e19, -1e19, math.huge, 0/0, -2^63, 2^62, -1.9}": [LOWEST] * 5 + [2**62, -1],
    "return {tostring(0/0), tostring(1 % 0), tostring(1/0 - 1/0), tostring(0 * (1/0)), tostring((-1) ^ 0.5)}": [b"-nan"] * 5,
    "return {tostring(-(0/0)), tostring(-(0/0) + 1)}": [b"nan"] * 2,
    "return string.format('%d %d %x %x %x', 2^63, 0/0, -1, 2^63, 2^64)":
        b"%d %d ffffffffffffffff 8000000000000000 0" % (LOWEST, LOWEST),
    "return string.format('%c%c', 2^32 + 65, 66)": b"B",
    "return {('abc'):sub(1, math.huge), ('abc'):sub(1, 2^53), ('abc'):sub(0/0)}": [b"", b"abc", b"abc"],
    "return struct.pack('>I8I8i8', 2^64, 2^63, -1e19)": bytes(8) + 2 * (b"\x80" + bytes(7)),
    "return cjson.encode({[1700000000000] = 1})": b'{"1700000000000":1}',
    "math.randomseed(1e19) local a = math.random(1e9) math.randomseed(-2^63) return a - math.random(1e9)": 0,
    "return (select(2, pcall(cmsgpack.unpack_one, 'a', 0/0)):gsub('.*Start', 'Start'))":
        b"Start offset -2147483648 greater than input length 1.",
}


def results_of(node):
    def result(script):
        try:
            return node.call("EVAL", script, 0)
        except RespError as error:
            return str(error)
    return {script: result(script) for script in RESULTS}


@cluster_test(1)
def scripts_compute_as_on_x86_64(cluster):
    """Numbers outside an integer's range, the sign of NaN, and the rounding of %."""
    expect_equal(results_of(cluster.nodes[0]), RESULTS, "the results")
