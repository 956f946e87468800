#!/bin/sh
# Installs what Cairn needs from Debian's packages. Idempotent and quiet: it asks dpkg first and calls apt only for
# what is missing, so a second run costs milliseconds. Works as root and with sudo.
#
#   scripts/setup.sh --build    what building and running need
#   scripts/setup.sh --deb      also what `make deb` needs
#   scripts/setup.sh --image    also what `make deb` and `make image` need
#   scripts/setup.sh --test     what building, running and `make test` need
#   scripts/setup.sh --arm64    also what `make arm64` and `make test-arm64` need
#   scripts/setup.sh            also what `make test-full` needs
#   scripts/setup.sh --bench    also what the benchmarks compare with
#
# The last two unpack two of Debian's kernels into /var/cache/cairn-vm, for the tests in a virtual machine.
# --libraries only prints the packages of the libraries that the programs and the unit tests link.
set -eu

BUILD_PACKAGES="clang-19 lld-19 llvm-19 libclang-rt-19-dev cmake ninja-build ccache pkg-config libcjose-dev
  liburing-dev libisal-dev librocksdb-dev libssl-dev libfmt-dev libspdlog-dev nlohmann-json3-dev libpugixml-dev
  libcli11-dev libtomlplusplus-dev libboost-dev libcurl4-openssl-dev libprotobuf-dev protobuf-compiler libibverbs-dev librdmacm-dev
  libldap-dev libjemalloc-dev libnuma-dev libfuse3-dev robin-map-dev libzip-dev libzstd-dev libarchive-dev python3 etcd-server smartmontools"
TEST_PACKAGES="libgtest-dev libgmock-dev clang-tidy-19 clang-format-19 flake8 mypy git python3-swiftclient
  awscli s3cmd rclone python3-boto3 curl openssl groff-base rocksdb-tools qemu-utils qemu-block-extra iproute2 xfsprogs libiscsi-bin
  libnfs-utils samba samba-vfs-modules smbclient libfaketime chromium"
DEB_PACKAGES="debhelper"
# For cairn-csi, which `make run` does not build.
TEST_PACKAGES="$TEST_PACKAGES libgrpc++-dev python3-grpcio python3-protobuf"
DEB_PACKAGES="$DEB_PACKAGES libgrpc++-dev"
IMAGE_PACKAGES="$DEB_PACKAGES mmdebstrap uidmap"
FULL_PACKAGES="fio strace qemu-system-x86 busybox-static kmod ibverbs-providers tcpdump dmsetup nvme-cli
  libiscsi-dev open-iscsi e2fsprogs zstd nftables restic s3fs fonts-wqy-microhei nfs-common rpcbind dbench stress-ng
  ctdb cifs-utils nfs4-acl-tools rsync $IMAGE_PACKAGES lintian debootstrap prometheus
  podman runc netavark iptables skopeo podman-compose multipath-tools udev"
# The package `tang` would add a server on port 80.
FULL_PACKAGES="$FULL_PACKAGES cryptsetup-bin clevis-luks clevis-tpm2 swtpm tang-common"
# The console is built with these.
NODE_PACKAGES="nodejs npm"
# This has all of Keystone's programs. The package `keystone` would add a system service that runs them.
FULL_PACKAGES="$FULL_PACKAGES python3-keystone python3-openstackclient python3-cryptography"
# Not libnss-winbind, whose installation changes the machine's logins. Cairn's Samba needs none.
FULL_PACKAGES="$FULL_PACKAGES slapd ldap-utils winbind samba-ad-dc samba-ad-provision krb5-user"
FULL_PACKAGES="$FULL_PACKAGES nginx-light"
FULL_PACKAGES="$FULL_PACKAGES containerd containernetworking-plugins systemd dbus"
# These are large: only for those who ask for them.
BENCH_PACKAGES="ucx-utils libgrpc++-dev libcapnp-dev capnproto ceph-mon ceph-osd ceph-common radosgw tgt
  ceph-mds ceph-fuse nfs-ganesha nfs-ganesha-vfs linux-perf"

# A node and an npm from elsewhere do as well, and Debian's npm would want to replace them.
if command -v node >/dev/null && command -v npm >/dev/null; then
  NODE_PACKAGES=""
fi
BUILD_PACKAGES="$BUILD_PACKAGES $NODE_PACKAGES"
# See cmake/compiler.cmake.
ARM64_PACKAGES="clang-22 lld-22 libclang-rt-22-dev"
[ "$(dpkg --print-architecture)" != arm64 ] || BUILD_PACKAGES="$BUILD_PACKAGES $ARM64_PACKAGES"

kernels="kernel newer-kernel"
case "${1:-}" in
  --build) wanted="$BUILD_PACKAGES" kernels="" ;;
  --deb) wanted="$BUILD_PACKAGES $DEB_PACKAGES" kernels="" ;;
  --image) wanted="$BUILD_PACKAGES $IMAGE_PACKAGES" kernels="" ;;
  --test) wanted="$BUILD_PACKAGES $TEST_PACKAGES" kernels="" ;;
  --arm64) wanted="$BUILD_PACKAGES $TEST_PACKAGES $ARM64_PACKAGES qemu-system-arm kmod e2fsprogs" kernels="" ;;
  --libraries) echo "$BUILD_PACKAGES $TEST_PACKAGES" | tr ' ' '\n' | grep -e '-dev$' | grep -v clang; exit ;;
  "") wanted="$BUILD_PACKAGES $TEST_PACKAGES $FULL_PACKAGES" ;;
  --bench) wanted="$BUILD_PACKAGES $TEST_PACKAGES $FULL_PACKAGES $BENCH_PACKAGES" ;;
  *) sed -n '2,14s/^# \{0,1\}//p' "$0"; exit 2 ;;
esac
# The guests run this machine's programs on an emulated x86-64.
[ "$(dpkg --print-architecture)" = amd64 ] || kernels=""

missing=""
for package in $wanted; do
  # "install ok installed" is the only state that means usable; a removed package keeps its configuration and a state.
  state=$(dpkg-query -W -f '${Status}' "$package" 2>/dev/null || true)
  [ "$state" = "install ok installed" ] || missing="$missing $package"
done
guest_kernel=""
for kernel in $kernels; do
  [ -f "${CAIRN_VM_CACHE:-/var/cache/cairn-vm}/$kernel/vmlinux" ] || guest_kernel=wanted
done
[ -n "$missing$guest_kernel" ] || exit 0

if [ "$(id -u)" = 0 ]; then
  as_root=""
elif command -v sudo >/dev/null; then
  as_root="sudo -E"
else
  echo "setup: these packages are missing and neither root nor sudo is at hand:$missing" >&2
  echo "setup: as root, run: apt-get install --no-install-recommends$missing" >&2
  exit 1
fi

# Several of these packages enable and start system services. cairnd runs an etcd and a Samba of its own, and tests
# and benchmarks their own servers, so these services are stopped and disabled again, unless the machine had one by
# that name before.
has_service() {
  [ -e "/etc/init.d/$1" ] || [ -e "/etc/systemd/system/$1.service" ] || [ -e "/lib/systemd/system/$1.service" ] ||
    [ -e "/usr/local/lib/systemd/system/$1.service" ]
}
unwanted_services=""
for service in etcd nginx prometheus rpcbind smbd nmbd samba-ad-dc winbind slapd ctdb nfs-ganesha smartmontools multipath-tools \
  containerd; do
  has_service "$service" || unwanted_services="$unwanted_services $service"
done
finish() {
  for service in $unwanted_services; do
    has_service "$service" || continue
    $as_root /usr/sbin/invoke-rc.d "$service" stop >"$log" 2>&1 ||
      echo "setup: could not stop the $service service: systemctl stop $service" >&2
    $as_root /usr/sbin/update-rc.d "$service" disable >"$log" 2>&1 || $as_root systemctl disable "$service" >"$log" 2>&1 ||
      echo "setup: could not disable the $service service: systemctl disable $service" >&2
  done
  rm -f "$log"
}
log=$(mktemp)
trap finish EXIT
trap 'exit 1' INT TERM HUP
install_missing() {
  # shellcheck disable=SC2086  # a list of words on purpose
  $as_root env DEBIAN_FRONTEND=noninteractive apt-get install -y -qq --no-install-recommends $missing >"$log" 2>&1
}
refresh() {
  $as_root apt-get update -qq >"$log" 2>&1 || { cat "$log" >&2; exit 1; }
}
# The package lists may be absent (a fresh container) or stale: refresh them only when the first try fails.
if [ -n "$missing" ]; then
  echo "setup: installing$missing"
  if ! install_missing; then
    refresh
    install_missing || { tail -20 "$log" >&2; echo "setup: apt-get failed, see above" >&2; exit 1; }
  fi
fi
if [ -n "$guest_kernel" ]; then
  echo "setup: getting the kernels of the tests' virtual machine"
  vmrun="$(dirname "$0")/../tests/vm/vmrun"
  if ! $as_root "$vmrun" --setup >"$log" 2>&1; then
    refresh
    $as_root "$vmrun" --setup >"$log" 2>&1 || { tail -20 "$log" >&2; echo "setup: no kernel, see above" >&2; exit 1; }
  fi
fi
