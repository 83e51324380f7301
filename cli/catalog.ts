/**
 * Every verb of the `skedia` command. Each is loaded only when it is called: `skedia store` never loads an
 * apiserver.
 */
import type { SubcommandEntry } from './subcommand.ts'

/** In the order of `skedia --help`. */
export const catalog: readonly SubcommandEntry[] = [
  {
    name: 'up',
    group: 'Cluster',
    summary: 'start a cluster, or the same one again',
    load: async () => (await import('./commands/up.ts')).up,
  },
  {
    name: 'down',
    group: 'Cluster',
    summary: 'stop a cluster; --purge removes all that it left',
    load: async () => (await import('./commands/down.ts')).down,
  },
  {
    name: 'image',
    group: 'Cluster',
    summary: 'load, import and list container images',
    load: async () => (await import('./commands/image.ts')).image,
  },
  {
    name: 'status',
    group: 'Look',
    summary: 'who leads, who lags, what may still be lost',
    load: async () => (await import('./commands/status.ts')).status,
  },
  {
    name: 'dashboard',
    group: 'Look',
    summary: 'print the link to the page on which you break the cluster',
    load: async () => (await import('./commands/dashboard.ts')).dashboard,
  },
  {
    name: 'top',
    group: 'Look',
    summary: 'watch members, failovers and their story in the terminal',
    load: async () => (await import('./commands/top.ts')).top,
  },
  {
    name: 'profile',
    group: 'Look',
    summary: 'profile a running process with clinic',
    load: async () => (await import('./commands/profile.ts')).profile,
  },
  {
    name: 'logs',
    group: 'Look',
    summary: 'the logs of all processes, or of one',
    load: async () => (await import('./commands/logs.ts')).logs,
  },
  {
    name: 'why',
    group: 'Look',
    summary: 'why a pod is on its node, or on none: by plugin and score',
    load: async () => (await import('./commands/why.ts')).why,
  },
  {
    name: 'kubeconfig',
    group: 'Look',
    summary: 'print the path of the kubeconfig',
    load: async () => (await import('./commands/kubeconfig.ts')).kubeconfig,
  },
  {
    name: 'ls',
    group: 'Look',
    summary: 'list the clusters of this machine',
    load: async () => (await import('./commands/ls.ts')).ls,
  },
  {
    name: 'doctor',
    group: 'Look',
    summary: 'what this machine lacks, and the command that mends it',
    load: async () => (await import('./commands/doctor.ts')).doctor,
  },
  {
    name: 'export',
    group: 'Look',
    summary: 'logs, states and versions in one archive, for a bug report',
    load: async () => (await import('./commands/export.ts')).exportReport,
  },
  {
    name: 'completion',
    group: 'Look',
    summary: 'complete verbs, flags and names in bash, zsh or fish',
    load: async () => (await import('./commands/completion.ts')).completion(catalog),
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
    name: 'backup',
    group: 'Operate',
    summary: 'save all objects and keys to a file, for up --restore',
    load: async () => (await import('./commands/backup.ts')).backup,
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
    group: 'Break and mend',
    summary: 'kill -9 the leader or a process; it stays down',
    load: async () => (await import('./commands/kill.ts')).kill,
  },
  {
    name: 'start',
    group: 'Break and mend',
    summary: 'start what was killed',
    load: async () => (await import('./commands/start.ts')).start,
  },
  {
    name: 'pause',
    group: 'Break and mend',
    summary: 'stop a process in its tracks (SIGSTOP)',
    load: async () => (await import('./commands/pause.ts')).pause,
  },
  {
    name: 'resume',
    group: 'Break and mend',
    summary: 'let a paused process go on',
    load: async () => (await import('./commands/resume.ts')).resume,
  },
  {
    name: 'cut',
    group: 'Break and mend',
    summary: 'cut the links of a store member; bytes vanish silently',
    load: async () => (await import('./commands/cut.ts')).cut,
  },
  {
    name: 'heal',
    group: 'Break and mend',
    summary: 'mend what cut has cut',
    load: async () => (await import('./commands/heal.ts')).heal,
  },
  {
    name: 'check',
    group: 'Break and mend',
    summary: 'run clients under faults, then check that the store was linearizable',
    load: async () => (await import('./commands/check.ts')).check,
  },
  {
    name: 'replay',
    group: 'Break and mend',
    summary: 'go through a kept run of check or of the simulation again',
    load: async () => (await import('./commands/replay.ts')).replay,
  },
  {
    name: 'test-controller',
    group: 'Break and mend',
    summary: 'find bugs in your controller with crashes, conflicts and stale caches',
    load: async () => (await import('./commands/test-controller.ts')).testController,
  },
  {
    name: 'envtest',
    group: 'Single components',
    summary: 'a folder with kube-apiserver, etcd and kubectl for KUBEBUILDER_ASSETS',
    load: async () => (await import('./commands/envtest.ts')).envtest,
  },
  {
    name: 'store',
    group: 'Single components',
    summary: "one store member, with etcd's flags",
    load: async () => (await import('./components/store/command.ts')).store,
  },
  {
    name: 'snapshot',
    group: 'Single components',
    summary: "save, look at and restore the store's data, as files of etcd's format",
    load: async () => (await import('./commands/snapshot.ts')).snapshot,
  },
  {
    name: 'apiserver',
    group: 'Single components',
    summary: "one API server, with kube-apiserver's flags",
    load: async () => (await import('./components/apiserver.ts')).apiserver,
  },
  {
    name: 'controller-manager',
    group: 'Single components',
    summary: "one controller manager, with kube-controller-manager's flags",
    load: async () => (await import('./components/controller-manager.ts')).controllerManager,
  },
  {
    name: 'scheduler',
    group: 'Single components',
    summary: "one scheduler, with kube-scheduler's flags",
    load: async () => (await import('./components/scheduler.ts')).scheduler,
  },
  {
    name: 'kubelet',
    group: 'Single components',
    summary: "one node agent, with the kubelet's flags",
    load: async () => (await import('./components/kubelet.ts')).kubelet,
  },
  {
    name: 'proxy',
    group: 'Single components',
    summary: "one Service proxy, with kube-proxy's flags",
    load: async () => (await import('./components/proxy.ts')).proxy,
  },
  {
    name: 'dns',
    group: 'Single components',
    summary: "one name server for the cluster's names",
    load: async () => (await import('./components/dns.ts')).dns,
  },
  {
    name: 'front',
    group: 'Single components',
    summary: 'one stable TCP address before several apiservers',
    load: async () => (await import('./components/front.ts')).front,
  },
  {
    name: 'tunnel',
    group: 'Single components',
    summary: 'forward connections into the network of a rootless cluster',
    load: async () => (await import('./components/tunnel.ts')).tunnel,
  },
]
