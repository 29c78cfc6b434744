"""The soak of ../../long-soak.sh: nine nodes under a light load, first with faults and then without.

| share of the duration | phase |
|---|---|
| up to 5 % | the previous release runs |
| from 5 % | each node is upgraded to the packaged program |
| 10 to 50 % | the faults of faults.py, each once per ten minutes, and at least once |
| 50 to 75 % | the caches are filled, and the cluster settles |
| from 75 % | no fault: an election, a warning, an alert, a failed request or a growing resource fails the run |

A phase that takes longer delays the following ones, so a short run exceeds its duration. Filling the caches takes 10 to 20
minutes on two cores.
"""
