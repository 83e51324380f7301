/** The distribution packages that provide the prerequisites of real containers. */

const managers = ['apt-get install', 'dnf install', 'pacman -S', 'apk add'] as const

/** One column per package manager. */
const packages = {
  busybox: ['busybox-static', 'busybox', 'busybox', 'busybox-static'],
  cni: ['containernetworking-plugins', 'containernetworking-plugins', 'cni-plugins', 'cni-plugins'],
  conntrack: ['conntrack', 'conntrack-tools', 'conntrack-tools', 'conntrack-tools'],
  ip: ['iproute2', 'iproute', 'iproute2', 'iproute2'],
  iptables: ['iptables', 'iptables-nft', 'iptables', 'iptables'],
  mount: ['mount', 'util-linux', 'util-linux', 'util-linux'],
  newuidmap: ['uidmap', 'shadow-utils', 'shadow', 'shadow-subids'],
  nft: ['nftables', 'nftables', 'nftables', 'nftables'],
  nsenter: ['util-linux', 'util-linux', 'util-linux', 'util-linux'],
  perl: ['perl-base', 'perl-interpreter', 'perl', 'perl'],
  runc: ['runc', 'runc', 'runc', 'runc'],
  script: ['bsdutils', '/usr/bin/script', 'util-linux', 'util-linux'],
  slirp4netns: ['slirp4netns', 'slirp4netns', 'slirp4netns', 'slirp4netns'],
  tar: ['tar', 'tar', 'tar', 'tar'],
  unshare: ['util-linux', 'util-linux', 'util-linux', 'util-linux'],
  zstd: ['zstd', 'zstd', 'zstd', 'zstd'],
} as const

/** A program, or `cni` for the CNI plugins. */
export type Prerequisite = keyof typeof packages

/** Undefined if the machine has none of the known package managers. */
export function installCommand(
  hasProgram: (name: string) => boolean,
  names: readonly Prerequisite[],
): string | undefined {
  const column = managers.findIndex((command) => hasProgram(command.replace(/ .*/, '')))
  if (column === -1) return undefined
  return [managers[column], ...new Set(names.map((name) => packages[name][column]))].join(' ')
}
