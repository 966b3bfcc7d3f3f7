#!/bin/sh
# Runs Ceph's S3 server on 127.0.0.1 until its input ends, with its files in the current directory and its data in
# memory. Arguments: the ports of S3 and of the monitor. The key of the user NAME is NAME:NAME-secret.
set -eu

export CEPH_CONF="$PWD/ceph.conf"
cat >"$CEPH_CONF" <<END
[global]
fsid = $(cat /proc/sys/kernel/random/uuid)
mon host = v2:127.0.0.1:$2
auth cluster required = none
auth service required = none
auth client required = none
ms mon client mode = crc
run dir = $PWD
crash dir = $PWD
log file = $PWD/\$name.log
mon cluster log file = $PWD/cluster.log
mon data = $PWD/mon
mon data avail crit = 0
osd data = $PWD/osd
osd objectstore = memstore
osd pool default size = 1
osd pool default pg num = 1
osd pool default pg autoscale mode = off
rgw data = $PWD
rgw frontends = beast endpoint=127.0.0.1:$1
rgw thread pool size = 16
rgw enable lc threads = false
[osd]
public addr = 127.0.0.1
cluster addr = 127.0.0.1
END

daemon() { setpriv --pdeathsig KILL "$@" -f & }

mkdir mon osd
ceph-mon -i a --mkfs
daemon ceph-mon -i a
ceph osd create
ceph-osd -i 0 --mkfs
daemon ceph-osd -i 0
for user in owner cluster; do
  radosgw-admin user create --uid $user --display-name $user --access-key $user --secret $user-secret
done
daemon radosgw
cat
