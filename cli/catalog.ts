/** The commands of `skedia`. Each is loaded on demand, so `skedia store` never loads an apiserver. */
import type { SubcommandEntry, Subcommand } from './subcommand.ts'
import type { EntryPoint } from '../lib/component/entry-point.ts'

/** In the order of `skedia --help`. */
export const subcommandCatalog: readonly SubcommandEntry[] = [
  {
    name: 'up',
    group: 'Cluster',
    summary: 'create a cluster, or start an existing one',
    load: async () => (await import('./commands/up.ts')).up,
  },
  {
    name: 'join',
    group: 'Cluster',
    summary: 'add this machine to a cluster on other machines',
    load: async () => (await import('./commands/join.ts')).join,
  },
  {
    name: 'down',
    group: 'Cluster',
    summary: 'stop a cluster; --purge also deletes it',
    load: async () => (await import('./commands/down.ts')).down,
  },
  {
    name: 'image',
    group: 'Cluster',
    summary: 'load, import, list and remove container images',
    load: async () => (await import('./commands/image.ts')).image,
  },
  {
    name: 'status',
    group: 'Cluster',
    summary: 'show problems, the leader, replication lag and fault tolerance',
    load: async () => (await import('./commands/status.ts')).status,
  },
  {
    name: 'dashboard',
    group: 'Inspect',
    summary: "print the dashboard's URL",
    load: async () => (await import('./commands/dashboard.ts')).dashboard,
  },
  {
    name: 'playground',
    group: 'Inspect',
    summary: 'write one HTML file that runs a simulated cluster in a browser',
    load: async () => (await import('./commands/playground.ts')).playground,
  },
  {
    name: 'top',
    group: 'Inspect',
    summary: 'watch members, failovers and events in the terminal',
    load: async () => (await import('./commands/top.ts')).top,
  },
  {
    name: 'profile',
    group: 'Inspect',
    summary: 'profile a running process with clinic',
    load: async () => (await import('./commands/profile.ts')).profileSubcommand,
  },
  {
    name: 'logs',
    group: 'Inspect',
    summary: 'print the logs of one or all processes',
    load: async () => (await import('./commands/logs.ts')).logs,
  },
  {
    name: 'why',
    group: 'Inspect',
    summary: "explain a pod's scheduling decision, by plugin and score",
    load: async () => (await import('./commands/why.ts')).why,
  },
  {
    name: 'kubeconfig',
    group: 'Inspect',
    summary: 'print the path of the kubeconfig',
    load: async () => (await import('./commands/kubeconfig.ts')).kubeconfig,
  },
  {
    name: 'ls',
    group: 'Inspect',
    summary: 'list the clusters on this machine',
    load: async () => (await import('./commands/ls.ts')).ls,
  },
  {
    name: 'doctor',
    group: 'Inspect',
    summary: 'check the prerequisites and suggest fixes',
    load: async () => (await import('./commands/doctor.ts')).doctor,
  },
  {
    name: 'export',
    group: 'Inspect',
    summary: 'collect logs, status and versions for a bug report',
    load: async () => (await import('./commands/export.ts')).exportReport,
  },
  {
    name: 'completion',
    group: 'Inspect',
    summary: 'print a completion script for bash, zsh or fish',
    load: async () => (await import('./commands/completion.ts')).completion(subcommandCatalog),
  },
  {
    name: 'member',
    group: 'Operate',
    summary: 'list, add, remove or replace store members',
    load: async () => (await import('./commands/member.ts')).member,
  },
  {
    name: 'node',
    group: 'Operate',
    summary: 'add or remove a node',
    load: async () => (await import('./commands/node.ts')).node,
  },
  {
    name: 'machine',
    group: 'Operate',
    summary: 'list or remove the machines of a cluster',
    load: async () => (await import('./commands/machine.ts')).machine,
  },
  {
    name: 'token',
    group: 'Operate',
    summary: 'print a join command with a new token',
    load: async () => (await import('./commands/token.ts')).token,
  },
  {
    name: 'rotate',
    group: 'Operate',
    summary: "replace the CAs, the ServiceAccount key and the machines' secrets",
    load: async () => (await import('./commands/rotate.ts')).rotateSubcommand,
  },
  {
    name: 'service',
    group: 'Operate',
    summary: 'write a systemd unit that starts the cluster at boot',
    load: async () => (await import('./commands/service.ts')).service,
  },
  {
    name: 'backup',
    group: 'Operate',
    summary: 'save all objects and keys to a file, for up --restore',
    load: async () => (await import('./commands/backup.ts')).backup,
  },
  {
    name: 'reset',
    group: 'Operate',
    summary: 'return the running cluster to a backup',
    load: async () => (await import('./commands/reset.ts')).reset,
  },
  {
    name: 'recover',
    group: 'Operate',
    summary: 'rebuild the store after a majority of members is lost',
    load: async () => (await import('./commands/recover.ts')).recover,
  },
  {
    name: 'upgrade',
    group: 'Operate',
    summary: 'move a running cluster to this release, one process at a time',
    load: async () => (await import('./commands/upgrade.ts')).upgrade,
  },
  {
    name: 'kill',
    group: 'Fault injection',
    summary: 'kill -9 the leader or a process; it stays down',
    load: async () => (await import('./commands/kill.ts')).kill,
  },
  {
    name: 'start',
    group: 'Fault injection',
    summary: 'start a killed process, or power a machine on',
    load: async () => (await import('./commands/start.ts')).startSubcommand,
  },
  {
    name: 'pause',
    group: 'Fault injection',
    summary: 'freeze a process, machine or pod with SIGSTOP',
    load: async () => (await import('./commands/pause.ts')).pause,
  },
  {
    name: 'resume',
    group: 'Fault injection',
    summary: 'resume a paused process, machine or pod',
    load: async () => (await import('./commands/resume.ts')).resume,
  },
  {
    name: 'cut',
    group: 'Fault injection',
    summary: 'drop the traffic of a process, machine or pod, or partition the cluster',
    load: async () => (await import('./commands/cut.ts')).cut,
  },
  {
    name: 'slow-disk',
    group: 'Fault injection',
    summary: 'delay each disk sync of store members',
    load: async () => (await import('./commands/slow-disk.ts')).slowDisk,
  },
  {
    name: 'heal',
    group: 'Fault injection',
    summary: "end a target's cuts, partitions and slow disk, or all faults",
    load: async () => (await import('./commands/heal.ts')).heal,
  },
  {
    name: 'check',
    group: 'Fault injection',
    summary: 'run clients under faults, then check what the store or the API returned',
    load: async () => (await import('./commands/check.ts')).check,
  },
  {
    name: 'replay',
    group: 'Fault injection',
    summary: 'replay a saved run, or check a history file',
    load: async () => (await import('./commands/replay.ts')).replaySubcommand,
  },
  {
    name: 'test-app',
    group: 'Test your code',
    summary: 'find out whether your chart survives rollouts, drains and crashes',
    load: async () => (await import('./commands/test-app.ts')).testApp,
  },
  {
    name: 'test-controller',
    group: 'Test your code',
    summary: 'find bugs in your controller with crashes, conflicts and stale caches',
    load: async () => (await import('./commands/test-controller.ts')).testControllerSubcommand,
  },
  {
    name: 'envtest',
    group: 'Test your code',
    summary: 'create a KUBEBUILDER_ASSETS directory with kube-apiserver, etcd and kubectl',
    load: async () => (await import('./commands/envtest.ts')).envtest,
  },
  {
    name: 'store',
    group: 'Single components',
    summary: "run a store member, with etcd's flags",
    load: () => component(import('../store/main.ts')),
  },
  {
    name: 'snapshot',
    group: 'Single components',
    summary: "save, inspect and restore store snapshots in etcd's format",
    load: async () => (await import('./commands/snapshot.ts')).snapshot,
  },
  {
    name: 'apiserver',
    group: 'Single components',
    summary: "run an API server, with kube-apiserver's flags",
    load: () => component(import('./apiserver-entry.ts').then(({ apiserverEntry }) => apiserverEntry)),
  },
  {
    name: 'controller-manager',
    group: 'Single components',
    summary: "run a controller manager, with kube-controller-manager's flags",
    load: () => component(import('../controllers/main.ts')),
  },
  {
    name: 'scheduler',
    group: 'Single components',
    summary: "run a scheduler, with kube-scheduler's flags",
    load: () => component(import('../scheduler/main.ts')),
  },
  {
    name: 'kubelet',
    group: 'Single components',
    summary: "run a node agent, with the kubelet's flags",
    load: () => component(import('../kubelet/main.ts')),
  },
  {
    name: 'proxy',
    group: 'Single components',
    summary: "run a Service proxy, with kube-proxy's flags",
    load: () => component(import('../addons/proxy/main.ts')),
  },
  {
    name: 'dns',
    group: 'Single components',
    summary: 'run a cluster DNS server',
    load: () => component(import('../addons/dns/main.ts')),
  },
  {
    name: 'front',
    group: 'Single components',
    summary: 'run a TCP load balancer for several apiservers',
    load: () => component(import('../cluster/network/load-balancer/main.ts')),
  },
  {
    name: 'tunnel',
    group: 'Single components',
    summary: 'forward connections into the network of a rootless cluster',
    load: () => component(import('../cluster/network/tunnel/main.ts')),
  },
]

async function component(main: Promise<EntryPoint>): Promise<Subcommand> {
  return (await import('./component-command.ts')).componentCommand(await main)
}
