#!/bin/busybox sh
# Process 1 of test_vhost_migration.py's guest. Each pass has its own pattern, so that a lost write or a page that was
# not migrated doesn't find the last pass's data.
b=/bin/busybox
$b mount -t devtmpfs dev /dev
$b mount -t proc proc /proc
$b mount -t sysfs sys /sys
exec >/dev/ttyS0 2>&1
while read -r object; do
  $b insmod "/boot/$object"
done </boot/load
pass=1000
while LD_LIBRARY_PATH=/lib64 /bin/fio --name=check --filename=/dev/vda --direct=1 --ioengine=libaio --iodepth=16 \
  --thread --rw=randwrite --bsrange=4k-16k --size=16m --offset_increment=16m --numjobs=2 --cpus_allowed=0,1 \
  --cpus_allowed_policy=split --verify=pattern --verify_pattern="0x${pass}c0fe%o" --verify_backlog=32 --verify_fatal=1 \
  --randseed=$pass --eta=never --output=/report; do
  echo "pass $pass is verified"
  pass=$((pass + 1))
done
$b cat /report
$b reboot -f
