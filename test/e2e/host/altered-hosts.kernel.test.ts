/** A sample of `altered-hosts.nightly.test.ts`, and starts and purges that fail halfway. */
import t from 'tap'
import { hostPrograms } from '../../../lib/platform/host/programs.ts'
import { nightly, skipFile } from '../../../lib/platform/testing/skip.ts'
import { hasKubectl } from '../user.ts'
import { type HostCase, onAlteredHost, terminalsWork, upFallsBack, upRefuses } from './altered-host.ts'

if (!hasKubectl()) skipFile(t, 'needs kubectl')

const applets = [...hostPrograms.filter(({ need }) => need === 'core').map(({ name }) => name), 'du', 'find']

/** Makes a program fail when its arguments match a shell pattern. */
const failing = (program: string, pattern: string): string => `
  printf '#!/bin/sh\\ncase $* in ${pattern}) echo broken >&2; exit 1;; esac; exec %s "$@"' "$(type -P ${program})" >"$DIR/bin/new"
  chmod +x "$DIR/bin/new"; mv "$DIR/bin/new" "$DIR/bin/${program}"`

/** The trial passes, because nft fails only for the cluster's own table. */
const failedUp = `
  printf '#!/bin/sh\\ntext=$(cat); case $text in *skedia_*) echo broken >&2; exit 1;; esac; echo "$text" | %s "$@"' \\
    "$(type -P nft)" >"$DIR/bin/nft"
  chmod +x "$DIR/bin/nft"; up || :`

const diagnoses: readonly (readonly [name: string, alteration: string, cause: string])[] = [
  ['a read-only /proc/sys', 'readOnly /proc/sys', 'cannot enable IP forwarding .*--privileged'],
  ['read-only cgroups', 'mount -t tmpfs -o ro none /sys/fs/cgroup', 'cannot create a cgroup'],
  ['a read-only /run', 'mount -o remount,ro /run', 'cannot write to /run'],
  ['a runc that starts no container', failing('runc', '*" run "*'), 'runc cannot start a container .broken'],
]

const cases: readonly HostCase[] = [
  ...diagnoses.map(
    ([name, alteration, cause]): HostCase => [
      `doctor reports ${name}, and leaves nothing`,
      `${alteration}; skedia doctor --quick; leftovers`,
      new RegExp(`${cause}.*left: \\[\\]`, 's'),
    ],
  ),
  upRefuses('alter missing runc', 'runc missing'),
  upRefuses('alter broken chmod', 'chmod does not run'),
  [
    'a purge keeps a directory that has data but has lost its cluster.json',
    'drop -kill; up --runtime runc || :; echo kept >"$cluster/data/file"; purge; cat "$cluster/data/file"',
    /E_NO_CLUSTER.*kept/s,
  ],
  upFallsBack('drop -net_admin', 'CAP_NET_ADMIN'),
]

const rareCases: readonly HostCase[] = [
  terminalsWork(
    "with BusyBox's utilities, and runc and the CNI plugins only on the PATH",
    `mkdir "$DIR/other"; cp "$(type -P runc)" /usr/lib/cni/{bridge,host-local} "$DIR/other"
    alter missing runc; mount -t tmpfs none /usr/lib/cni; PATH=$PATH:$DIR/other
    for name in ${applets.join(' ')}; do ln -s "$(type -P busybox)" "$DIR/bin/$name"; done`,
  ),
  [
    'up does not report the nodes as Ready when no kubelet starts',
    `${failing('nsenter', '*" kubelet "*')}; up || :; purge`,
    /^(?!.*✓[^a-z]*nodes).*Not ready.*left: \[\]/s,
  ],
  [
    'the advice of an up that failed in the network works',
    `${failedUp}; up --runtime fake; purge`,
    /up: 73.*nothing left.*left: \[\]/s,
  ],
  [
    'a purge that lacks a privilege deletes every cluster, and its commands remove the rest',
    `${failedUp}; up --name other || :; rm "$DIR/bin/nft"; drop -net_admin
    skedia down --all --purge 2>"$DIR/advice" || echo "purge: $?"
    cat "$DIR/advice"; sed -nE 's/^ *(fix)? +((ip|iptables|nft) .*)/\\2/p' "$DIR/advice" | sh; leftovers`,
    /purge: 73.*deleted cluster other.*deleted cluster skedia.*ip link del sk\w+br.*left: \[\]/s,
  ],
]

for (const [name, script, expected] of cases)
  void t.test(name, async (t) => t.match(onAlteredHost(script), expected))
for (const [name, script, expected] of rareCases)
  void t.test(name, { ...nightly }, async (t) => t.match(onAlteredHost(script), expected))
