#!/usr/bin/env bash
# The instruction counts of replicated requests. They rise by about a tenth on an overloaded machine, because of the timers
# between peers, so they are checked separately.
exec bash "$(dirname "$0")/instructions.sh" 2
