#!/bin/sh
# Runs main.ts on a new cluster, and removes that cluster however the run ends. Needs root on Debian.
set -eu
cd "$(dirname "$0")/../../.."

./tri dev install prometheus

# The name is new, so that the purge cannot delete a cluster of yours.
export TRIREME_CLUSTER="tour-$$"
folder=$(mktemp -d)
trap 'rm -r "$folder"; ./tri local down --purge' EXIT
trap 'exit 130' HUP INT TERM

./tri local up --driver native --servers 3 --nodes 3 --offline
KUBECONFIG=$(./tri cluster kubeconfig)
export KUBECONFIG

# If this machine lacks the pinned Node, ./tri has linked it there.
PATH=$PWD/node_modules/.bin:$PATH
node deploy/examples/tour/main.ts "$folder"
