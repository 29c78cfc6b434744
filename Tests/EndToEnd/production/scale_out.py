"""Measures how the rate of a namespace with 48 shards grows with its cluster. Prints the ratios as lines of JSON."""

import argparse
import json
import resource
import signal
import sys

from scaling.comparison import Comparison

# The lowest ratios to three nodes with one shard, by nodes, method and route.
TARGETS = {
    (3, "PUT", "random"): 0.8,
    (12, "PUT", "random"): 2.3,
    (12, "PUT", "replica"): 2.8,
    (12, "GET", "random"): 1.9,
    (12, "GET", "replica"): 2.5,
    (24, "PUT", "random"): 3.3,
    (24, "PUT", "replica"): 4.7,
}


def parse_options():
    sizes = sorted({nodes for nodes, _, _ in TARGETS})
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("directory")
    parser.add_argument("port", type=int, help="the first of 81")
    parser.add_argument("program")
    parser.add_argument("--nodes", type=int, nargs="+", choices=sizes, default=sizes, help="the cluster sizes")
    parser.add_argument("--rounds", type=int, default=3)
    parser.add_argument("--no-separate", action="store_true", help="skip the four separate clusters")
    parser.add_argument("--secure", action="store_true", help="with TLS and users, and without targets or separate clusters")
    parser.add_argument("--threads", type=int, help="by default 1, or 4 with --secure")
    return parser.parse_args()


def main():
    options = parse_options()
    resource.setrlimit(resource.RLIMIT_NOFILE, (resource.getrlimit(resource.RLIMIT_NOFILE)[1],) * 2)
    signal.signal(signal.SIGTERM, lambda *_: sys.exit(1))  # Unwinding ends the nodes, and removes their cgroups.
    threads = options.threads or (4 if options.secure else 1)
    with Comparison(options.program, options.directory, options.port, options.secure, threads) as comparison:
        if not options.no_separate and not options.secure:
            for method, ratio in comparison.separate_clusters().items():
                print(json.dumps({"name": f"four separate clusters, {method}", "ratio": ratio}))
        cells = [cell for cell in TARGETS if cell[0] in options.nodes]
        for cell, ratio in comparison.growth(cells, options.rounds).items():
            target = {} if options.secure else {"target": TARGETS[cell]}
            print(json.dumps({"name": "{} nodes, {}, {}".format(*cell), "ratio": ratio} | target))


if __name__ == "__main__":
    main()
