#!/bin/sh
# `ceph.sh DIR ADDRESS`: starts the smallest Ceph, without replicas or authentication: a monitor, an OSD on a sparse
# file, and a metadata server.
set -eu
dir=$1
address=$2
fsid=$(cat /proc/sys/kernel/random/uuid)
mkdir -p "$dir/mon" "$dir/osd" "$dir/mds"
cd "$dir"
export CEPH_CONF="$dir/ceph.conf"
cat >ceph.conf <<END
[global]
fsid = $fsid
mon_host = v2:$address:3300
ms_bind_msgr1 = false
ms_max_backoff = 2
auth_cluster_required = none
auth_service_required = none
auth_client_required = none
ms_mon_client_mode = crc
run_dir = $dir
crash_dir = $dir
admin_socket =
log_file = $dir/\$name.log
mon_cluster_log_to_file = false
mon_data = $dir/mon
mon_data_avail_crit = 0
osd_data = $dir/osd
osd_pool_default_size = 1
osd_pool_default_pg_autoscale_mode = off
osd_op_queue = wpq
osd_op_num_shards = 1
bluestore_block_size = 4G
bluestore_cache_autotune = false
bluestore_cache_size = 64M
mds_data = $dir/mds
# A node that returns may use the shared file system again.
mds_session_blocklist_on_timeout = false
client_reconnect_stale = true
END
monmaptool --create --fsid "$fsid" --addv a "[v2:$address:3300]" monmap
ceph-mon -i a --mkfs --monmap monmap
ceph-mon -i a >>daemons.log 2>&1
ceph osd new "$fsid" 0
ceph-osd -i 0 --mkfs --osd-uuid "$fsid"
ceph-osd -i 0 >>daemons.log 2>&1
ceph-mds -i a >>daemons.log 2>&1
for pool in rbd meta data; do ceph osd pool create $pool 1; done
rbd pool init rbd
