/**
 * The systemd unit of a cluster. It has `Type=forking` and a PID file because `skedia upgrade` replaces the
 * supervisor, and systemd follows the file to the new main process.
 */
import { type ClusterFile, clusterPaths } from '../definition/cluster-file.ts'
import { contextNameOf } from '../definition/configuration.ts'
import type { FoundCluster } from '../state/directory/location.ts'
import type { Shell } from '../host/shell.ts'

/** The variables that change how a cluster runs, or who gets access to it. */
const inherited = /^(PATH|HOME|XDG_STATE_HOME|NODE_EXTRA_CA_CERTS|SUDO_(USER|UID|GID)|(HTTPS?|NO)_PROXY)$/i

export function unitNameOf(cluster: ClusterFile): string {
  return `${contextNameOf(cluster)}.service`
}

export function systemctlOf({ uid }: Shell): string {
  return uid === 0 ? 'systemctl' : 'systemctl --user'
}

export function systemdUnit(shell: Shell, { cluster, dir }: FoundCluster): string {
  // SELinux does not let systemd itself execute a program in a home directory, such as a Node from nvm.
  const launcher = /^(\/var)?\/(home|root)\//.test(shell.nodePath) ? ['/usr/bin/env'] : []
  const skedia = (...args: readonly string[]) =>
    [...launcher, shell.nodePath, shell.entry, ...args, '--dir', dir]
      .map((arg) => word(arg).split('$').join('$$'))
      .join(' ')
  const variables = [
    ['SKEDIA_SERVICE', unitNameOf(cluster)],
    ...Object.entries(shell.env).filter(([name]) => inherited.test(name)),
  ]
  const { data, nodes, images, backups } = clusterPaths(dir)
  // SELinux does not let systemd read a file in a home directory. %t is /run, or the user's own.
  const pidFile = `%t/skedia-${cluster.id}.pid`
  return `# Written by skedia service install for the cluster with id ${cluster.id}.
[Unit]
Description=Skedia cluster ${cluster.name}
Wants=network-online.target time-sync.target
After=network-online.target time-sync.target
RequiresMountsFor=${[data, nodes, images, cluster.backups?.directory ?? backups].map(word).join(' ')}
ConditionPathExists=${escapeSpecifiers(clusterPaths(dir).clusterFile)}
StartLimitIntervalSec=0

[Service]
Type=forking
PIDFile=${pidFile}
Environment=SKEDIA_PID_FILE=${pidFile}
${variables.map(([name, value]) => `Environment=${word(`${name}=${value}`)}`).join('\n')}
ExecStart=${skedia('up', '--detach', '--quiet', '--timeout=20')}
ExecReload=${skedia('upgrade')}
# The output contains the dashboard's token. The full log is in skedia logs.
StandardOutput=null
StandardError=journal
Restart=on-failure
RestartSec=2
TimeoutStartSec=15min
TimeoutStopSec=3min
# Containers survive a crash of the supervisor.
KillMode=process
Delegate=yes
TasksMax=infinity

[Install]
WantedBy=${shell.uid === 0 ? 'multi-user' : 'default'}.target
`
}

/** The cluster directory that a unit of `systemdUnit` starts. */
export function directoryOfUnit(unit: string): string | undefined {
  return /^ConditionPathExists=(.*)\/cluster\.json$/m.exec(unit)?.[1]?.replaceAll('%%', '%')
}

/** systemd accepts JSON's string escapes (systemd.syntax(7)). */
function word(text: string): string {
  return /^[\w./=:-]+$/.test(text) ? text : escapeSpecifiers(JSON.stringify(text))
}

function escapeSpecifiers(text: string): string {
  return text.replaceAll('%', '%%')
}
