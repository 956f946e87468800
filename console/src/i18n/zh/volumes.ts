// Chinese for volumes, targets and hosts.
export const volumes = {
  "A host on another machine needs one, unless it is in an open network. It replaces an earlier one.":
    "其他机器上的主机需要密钥，除非它在开放网络中。新密钥会替换原有密钥。",
  "A lost device may have held parts of this volume. I/O to those parts fails until you accept the loss:":
    "丢失的设备上可能存有此卷的部分数据。在确认接受丢失之前，对这些部分的 I/O 会失败：",
  "A target is a set of volumes, with the hosts that may use them over NVMe-oF and iSCSI.":
    "目标是一组卷，以及可以通过 NVMe-oF 和 iSCSI 使用它们的主机。",
  "All data beyond the new size is destroyed. Shrink its file system first.":
    "超出新大小的所有数据都将被销毁。请先缩小其中的文件系统。",
  "All data on this volume of {size} is destroyed. This can't be undone.":
    "此卷（{size}）上的所有数据都将被销毁。此操作无法撤销。",
  "Allow host": "允许主机",
  "Allowed hosts": "允许的主机",
  "Root on a node, and any host in an open network, may connect.": "节点上的 root 以及开放网络中的任何主机都可以连接。",
  Attach: "挂接",
  Attached: "已挂接",
  Authentication: "认证",
  "Block size": "块大小",
  "Bytes per second in a burst": "突发每秒字节数",
  Clone: "克隆",
  "Clone of": "克隆自",
  "Clone {name}": "克隆 {name}",
  Closed: "封闭",
  "Connected hosts": "已连接的主机",
  Connections: "连接数",
  "Create a secret": "生成密钥",
  "Create target": "创建目标",
  "Create volume": "创建卷",
  "Delete target {name}?": "删除目标 {name}？",
  "Delete volume {name}?": "删除卷 {name}？",
  Detach: "分离",
  "Detach {name} from {target}?": "将 {name} 从 {target} 分离？",
  Detached: "已分离",
  "Disks for machines and databases, over NVMe-oF, iSCSI and vhost-user.":
    "供机器和数据库使用的磁盘，通过 NVMe-oF、iSCSI 和 vhost-user 访问。",
  "Earlier states of volumes. A snapshot takes space only for what has changed since.":
    "卷在过去某一时刻的状态。快照只为此后的变化占用空间。",
  "Everything written to the volume since {time} is destroyed. Unmount it on all hosts first.":
    "自 {time} 起写入此卷的所有数据都将被销毁。请先在所有主机上卸载它。",
  Exclusive: "独占",
  "For QEMU, on the hypervisor": "用于 QEMU（在宿主机上运行）",
  "From then on only allowed hosts may use this target. All others are disconnected.":
    "此后只有允许的主机可以使用此目标，其他主机都将断开。",
  Grow: "扩容",
  "Grow {name}": "扩容 {name}",
  Host: "主机",
  "Host secret (shown only once)": "主机密钥（仅显示一次）",
  "Hosts may still be reconnecting after a restart or failover.": "重启或故障切换后，主机可能仍在重新连接。",
  "IOPS in a burst": "突发 IOPS",
  "It takes space only for what is written.": "只有写入的数据才占用空间。",
  "Its hosts lose their disks at once, and their secrets are deleted. The volumes are kept.":
    "其主机将立即失去磁盘，主机的密钥将被删除。卷会保留。",
  "Its size returns to {size}.": "其大小将恢复为 {size}。",
  "Keeps the volume off all other targets.": "使此卷不能挂接到其他目标。",
  Labels: "标签",
  "Leading node": "主节点",
  Limits: "限速",
  "Must reconnect": "需要重新连接",
  "NQN or IQN": "NQN 或 IQN",
  "NVMe over TCP": "NVMe over TCP",
  Namespace: "命名空间",
  "No host": "无主机",
  "No host can see this volume until it is attached to a target.": "挂接到目标之前，没有主机能看到此卷。",
  "No host is connected.": "没有主机连接。",
  "No host may connect.": "没有主机可以连接。",
  "On the host, it is in /etc/nvme/hostnqn or /etc/iscsi/initiatorname.iscsi.":
    "见主机上的 /etc/nvme/hostnqn 或 /etc/iscsi/initiatorname.iscsi。",
  "Open to root on a node": "对节点上的 root 开放",
  "Refuses all hosts while none is allowed. Otherwise root on a node may connect then.":
    "未允许任何主机时拒绝所有主机。否则此时节点上的 root 可以连接。",
  Rename: "重命名",
  "Rename {name}": "重命名 {name}",
  "Roll back": "回滚",
  "Roll {name} back to {snapshot}?": "将 {name} 回滚到 {snapshot}？",
  "Rolled {name} back": "已回滚 {name}",
  Secret: "密钥",
  "Set limits": "设置限速",
  Shrink: "缩小",
  "Shrink {name}?": "缩小 {name}？",
  "Some of these volumes are also on open targets, where other hosts can use them: {names}.":
    "其中一些卷也挂接在开放的目标上，其他主机可以通过这些目标使用它们：{names}。",
  Targets: "目标",
  "The clone is a volume of its own at once. No data is copied.": "克隆立即成为独立的卷，不复制数据。",
  "The host loses the volumes of this target at once, and its secret is deleted.":
    "该主机将立即失去此目标的卷，其密钥将被删除。",
  "The hosts of this target lose the disk at once. Its data is kept.": "此目标的主机将立即失去该磁盘。数据会保留。",
  "The hosts of this target see the volume. A new name creates a target.":
    "此目标的主机可以看到该卷。输入新名称会创建一个目标。",
  "There are no targets yet. The first volume creates one.": "还没有目标。创建第一个卷时会自动创建。",
  "There are no volumes yet.": "还没有卷。",
  "This service listens on loopback only. For other machines, start the node with:":
    "此服务只监听回环地址。如需供其他机器使用，请在启动节点时加上：",
  "This target has no volumes.": "此目标没有卷。",
  Width: "宽度",
  Written: "已写入",
  "iSCSI; use the device that “multipath -ll” shows": "iSCSI；请使用“multipath -ll”显示的设备",
  "{count} allowed host|{count} allowed hosts": "允许 {count} 台主机",
  "{count} host is connected and may be using it: {names}|{count} hosts are connected and may be using it: {names}":
    "有 {count} 台主机已连接，可能正在使用它：{names}",
  "{name} now has {size}": "{name} 现在为 {size}",
};
