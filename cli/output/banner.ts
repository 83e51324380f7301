/** The summary that `skedia up` prints: addresses, paths, fault tolerance and next steps. */
import {
  type ClusterFile,
  clusterPaths,
  type MachineRole,
  processesOfKind,
  type RuntimeChoice,
} from '../../cluster/definition/cluster-file.ts'
import { endpointOf } from '../../cluster/definition/configuration.ts'
import { quoted } from '../../lib/platform/encoding/shell-words.ts'
import { clusterFlag, withProgram } from '../../cluster/host/messages/hints.ts'
import type { ReportedProblem } from '../../lib/component/problem.ts'
import { memberAddressesOf } from '../../cluster/state/store/store-members.ts'
import type { RunningCluster } from '../../cluster/lifecycle/bring-up.ts'
import type { ClusterStatus } from '../../cluster/supervisor/cluster-status.ts'
import { renderProblems } from './status-text.ts'
import { type OutputForm, paint } from './steps.ts'

/** The last object of `skedia up --json`. The text banner is rendered from it. */
export interface ReadyEvent {
  readonly v: 1
  /** `degraded`: running without the processes in `missing`. */
  readonly type: 'ready' | 'degraded'
  readonly name: string
  readonly kubeconfig: string
  readonly endpoint: string
  /** The dashboard's URL, including its token. */
  readonly dashboard: string
  readonly dir: string
  readonly runtime: RuntimeChoice
  /** What the API accepts but this machine cannot enforce. */
  readonly limitations: readonly string[]
  readonly members: number
  /** How many members can fail now without stopping writes. */
  readonly toleratesLosing: number
  /** Only with local or joined machines. */
  readonly toleratesLosingMachines?: number | undefined
  readonly problems: readonly ReportedProblem[]
  /** Set if the store is an external etcd. */
  readonly etcdServers?: readonly string[]
  readonly apiservers: readonly string[]
  readonly missing: readonly string[]
  /** The last logged error of each missing process. */
  readonly reasons: Readonly<Record<string, string>>
  readonly timedOut: boolean
  readonly readyMs: number
  /** Only if the cluster spans several machines. */
  readonly role?: MachineRole | undefined
  readonly join?: RunningCluster['join']
}

export function readyEvent(running: {
  readonly cluster: ClusterFile
  readonly dir: string
  readonly dashboard: string
  readonly limitations: readonly string[]
  readonly status: Pick<ClusterStatus, 'toleratesLosing' | 'toleratesLosingMachines' | 'problems'>
  readonly join?: RunningCluster['join']
  readonly readiness: { readonly missing: readonly string[]; readonly timedOut: boolean }
  readonly readyMs: number
  readonly reasons: Readonly<Record<string, string>>
}): ReadyEvent {
  const { cluster, dir, readiness, readyMs, reasons } = running
  return {
    v: 1,
    type: readiness.missing.length === 0 && !readiness.timedOut ? 'ready' : 'degraded',
    name: cluster.name,
    kubeconfig: clusterPaths(dir).kubeconfig,
    endpoint: endpointOf(cluster),
    dashboard: running.dashboard,
    dir,
    runtime: cluster.runtime,
    limitations: running.limitations,
    members: cluster.etcd ? 0 : memberAddressesOf(cluster).length,
    role: cluster.machine?.role,
    join: running.join,
    toleratesLosing: running.status.toleratesLosing,
    toleratesLosingMachines: running.status.toleratesLosingMachines,
    problems: running.status.problems,
    ...(cluster.etcd ? { etcdServers: cluster.etcd.servers } : {}),
    apiservers: processesOfKind(cluster, 'apiserver').map((spec) => spec.name),
    missing: readiness.missing,
    reasons,
    timedOut: readiness.timedOut,
    readyMs,
  }
}

/** The banner as text, or the event as one line of JSON. */
export function renderBanner(form: OutputForm, event: ReadyEvent, program: string): string {
  return form === 'json' ? `${JSON.stringify(event)}\n` : bannerText(form, event, program)
}

function bannerText(form: OutputForm, event: ReadyEvent, program: string): string {
  const strong = (text: string) => (form === 'colour' ? paint('bold', text) : text)
  const flag = clusterFlag({ name: event.name, dir: event.kubeconfig.replace(/\/[^/]*$/, '') })
  const missing = event.missing.map((name) =>
    row(
      form === 'colour' ? paint('red', 'Missing') : 'Missing',
      `${name}: ${event.reasons[name] ?? `${program} logs${isProcessName(name) ? ` ${name}` : ''}${flag}`}`,
    ),
  )
  if (event.role === 'worker')
    return ['', row('Worker', event.type), ...missing, renderProblems(event.problems, program)].join('\n')
  const lines = [
    '',
    row('Kubernetes', `${event.endpoint}  → ${event.apiservers.join(' ')}`),
    row('Dashboard', strong(event.dashboard)),
    row('Kubeconfig', event.kubeconfig),
    row(
      'Data',
      event.etcdServers
        ? `external etcd at ${event.etcdServers.join(' ')}`
        : `${event.dir}, kept when you stop`,
    ),
    row('Pods', podsText(event.runtime)),
    ...(event.runtime.rootless
      ? [row('', 'the host has no route to their IPs; LoadBalancer ports and NodePorts are on 127.0.0.1')]
      : []),
    ...realContainerSteps(event.runtime, flag).map((step, index) =>
      row(index === 0 ? 'For real pods' : '', withProgram(step, program)),
    ),
    ...event.limitations.map((limitation) => row('Limitation', limitation)),
    ...(event.etcdServers ? [] : [row('Tolerates', toleranceText(event))]),
    ...missing,
    row(
      event.type === 'ready' ? 'Ready in' : 'Not ready in',
      strong(`${(event.readyMs / 1000).toFixed(1)} s`),
    ),
    event.problems.length > 0 ? `\n${renderProblems(event.problems, program)}` : '',
    `   ${strong(`export KUBECONFIG=${quoted(event.kubeconfig)}`)}`,
    `   kubectl get nodes · ${program} status${flag} · ${program} kill ${suggestedVictim(event)}${flag} · ${program} down${flag}`,
    '',
    ...Object.entries(event.join ?? {}).map(
      ([role, command]) => `   To add a ${role} machine within 24 hours, run there as root:\n   ${command}\n`,
    ),
  ]
  return `${lines.join('\n')}\n`
}

function toleranceText({ toleratesLosing, toleratesLosingMachines, members }: ReadyEvent): string {
  return toleratesLosingMachines === undefined
    ? `losing ${toleratesLosing} of ${members} members`
    : `losing ${toleratesLosingMachines} of ${members} control-plane machines`
}

function suggestedVictim({ etcdServers, toleratesLosingMachines, role }: ReadyEvent): string {
  if (etcdServers) return 'a1'
  return toleratesLosingMachines && role === undefined ? 'leader --power-off' : 'leader'
}

function row(label: string, text: string): string {
  return `   ${label.padEnd(13)} ${text}`
}

function realContainerSteps({ fixes = [] }: RuntimeChoice, flag: string): readonly string[] {
  return fixes.length === 0 ? [] : [...fixes, `skedia down${flag} && skedia up --runtime runc${flag}`]
}

function podsText(runtime: RuntimeChoice): string {
  if (runtime.kind === 'runc')
    return `real containers (${runtime.rootless ? 'rootless ' : ''}runc), one network namespace per node`
  return `SIMULATED by the fake runtime: no container runs (${runtime.reason ?? 'requested'})`
}

/** `missing` can also name a startup step, which has no log. */
function isProcessName(name: string): boolean {
  return /^([a-z]\d+|fake)$/.test(name)
}
