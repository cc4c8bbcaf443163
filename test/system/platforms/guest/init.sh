#!/bin/busybox sh
# shellcheck shell=dash
# The first process of a guest. It mounts the system and runs the test's script. See guest.ts for the disks.
set -e
/bin/busybox --install -s /bin
while read -r module; do
  # A driver for a processor feature fails to load if the emulated processor lacks it. A generic driver follows.
  insmod "/modules/$module" 2>/dev/null || true
done </load-order

mkdir -p /dev /system
mount -t devtmpfs devtmpfs /dev
mount -t ext4 /dev/vda /system
tr -d '\0' </dev/vdd >/system/script.sh
cp /bin/busybox /system/busybox
cd /system
mkdir -p dev proc sys data project
mount -t ext4 -o ro /dev/vdb project
mount -t proc proc proc
mount -t sysfs sysfs sys
mount --move /dev dev
mkdir dev/shm
mount -t tmpfs tmpfs dev/shm
ln -s /proc/self/fd dev/fd
ln -s fd/0 dev/stdin
ip link set lo up

export HOME=/root PATH=/project/runtime/bin:/usr/sbin:/usr/bin:/sbin:/bin
# The shell remains process 1, where it reaps orphans.
# shellcheck disable=SC2016 # the inner shell expands $?
exec switch_root . /bin/bash -c 'cd /project; bash -e /script.sh; echo "the script exited with $?"; /busybox poweroff -f'
