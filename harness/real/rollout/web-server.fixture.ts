/** Two web servers behind a Service, correct or with one of the usual mistakes of a stateless application. */
import type { Cluster } from '../../../cluster/library/types.ts'
import { nodes } from '../../../lib/api/core/node.ts'
import type { StepCause } from '../../../lib/trace/step-chart.ts'
import type { Run } from '../../checkers/run.ts'
import { deploy } from '../application/application.ts'
import { hostNode, nodeInPod } from './host-node.ts'
import type { TestStep } from './step-plan.ts'

interface WebServer {
  readonly replicas?: number
  readonly preStop?: object | 'none'
  readonly hasReadinessProbe?: boolean
  /** `drain` answers with "Connection: close" for a second, `close` only finishes open requests. */
  readonly onSigterm?: 'drain' | 'close' | 'exit'
  readonly startMs?: number
  readonly isBehindShell?: boolean
  readonly graceSeconds?: number
  readonly strategy?: object
  readonly minAvailable?: number
  readonly accessMode?: 'ReadWriteOnce' | 'ReadWriteOncePod'
  readonly hasAntiAffinity?: boolean
  /** All pods begin on one node. */
  readonly isCrowded?: boolean
}

export interface WebCase extends WebServer {
  readonly step?: TestStep
  /** Absent if the case must hold. */
  readonly cause?: StepCause['name']
}

const drain = { kind: 'drain', target: 'any' } as const
const expect = { stepTimeMs: 5_000 }

export const webCases: Readonly<Record<string, WebCase>> = {
  correct: {},
  'no preStop delay': { preStop: 'none', onSigterm: 'close', cause: 'requests-after-sigterm' },
  'no readiness probe': { hasReadinessProbe: false, startMs: 3_000, cause: 'ready-too-early' },
  'an abrupt exit after preStop': { onSigterm: 'exit', cause: 'connections-cut' },
  'a shell as process 1': { preStop: 'none', isBehindShell: true, graceSeconds: 4, cause: 'sigterm-ignored' },
  'a hook that needs bash': {
    preStop: { exec: { command: ['/bin/bash', '-c', 'sleep 3'] } },
    onSigterm: 'close',
    cause: 'hook-failed',
  },
  'one replica that may be unavailable': {
    replicas: 1,
    startMs: 6_000,
    strategy: { rollingUpdate: { maxUnavailable: 1 } },
    cause: 'no-ready-endpoint',
  },
  'a drain without a budget': { isCrowded: true, startMs: 6_000, step: drain, cause: 'no-ready-endpoint' },
  'a drain with a budget': { isCrowded: true, startMs: 6_000, minAvailable: 1, step: drain },
  'a budget that allows no eviction': {
    minAvailable: 2,
    step: { ...drain, expect },
    cause: 'eviction-refused',
  },
  'a drain with a local volume': {
    replicas: 1,
    accessMode: 'ReadWriteOnce',
    step: { ...drain, durationMs: 2_000 },
    cause: 'volume-on-node',
  },
  'ReadWriteOnce with anti-affinity': {
    replicas: 1,
    accessMode: 'ReadWriteOnce',
    hasAntiAffinity: true,
    step: { kind: 'restart', target: 'all', expect },
    cause: 'volume-in-use',
  },
  'ReadWriteOncePod with a rolling update': {
    replicas: 1,
    accessMode: 'ReadWriteOncePod',
    step: { kind: 'restart', target: 'all', expect },
    cause: 'volume-in-use',
  },
}

const program = `
const [startMs, onSigterm] = process.argv.slice(1)
let isDraining = false
const server = require('node:http').createServer((request, response) => {
  setTimeout(() => {
    if (isDraining) response.setHeader('Connection', 'close')
    response.end('ok')
  }, 5)
})
setTimeout(() => server.listen(8080), startMs)
process.on('SIGTERM', () => {
  if (onSigterm === 'exit') process.exit()
  isDraining = true
  setTimeout(() => server.close(() => process.exit()), onSigterm === 'drain' ? 1000 : 0)
})`

/** The cluster has the nodes n1 to n3. */
export async function testWebCase(cluster: Cluster, webCase: WebCase, runsDir: string): Promise<Run> {
  const { isCrowded, step = { kind: 'restart', target: 'deployment/web' } } = webCase
  const cordon = (unschedulable: boolean) =>
    Promise.all(
      ['n2', 'n3'].map((name) =>
        cluster.client.resource(nodes).patch(name, { spec: { unschedulable } }, { type: 'merge' }),
      ),
    )
  if (isCrowded) await cordon(true)
  const app = await deploy(cluster, { manifests: manifestsOf(webCase), publish: false })
  if (isCrowded) await cordon(false)
  return app.test({ steps: [step] }, { http: 'http://web:8080', runsDir })
}

function manifestsOf(server: WebServer): readonly Record<string, unknown>[] {
  const { replicas = 2, strategy, minAvailable, accessMode } = server
  const metadata = { name: 'web' }
  const labels = { app: 'web' }
  const selector = { matchLabels: labels }
  const claim = { accessModes: [accessMode], resources: { requests: { storage: '32Mi' } } }
  return [
    {
      apiVersion: 'apps/v1',
      kind: 'Deployment',
      metadata,
      spec: { replicas, strategy, selector, template: { metadata: { labels }, spec: podOf(server) } },
    },
    { apiVersion: 'v1', kind: 'Service', metadata, spec: { selector: labels, ports: [{ port: 8080 }] } },
    ...(minAvailable
      ? [{ apiVersion: 'policy/v1', kind: 'PodDisruptionBudget', metadata, spec: { minAvailable, selector } }]
      : []),
    ...(accessMode ? [{ apiVersion: 'v1', kind: 'PersistentVolumeClaim', metadata, spec: claim }] : []),
  ]
}

function podOf(server: WebServer): object {
  const {
    preStop = { sleep: { seconds: 3 } },
    hasReadinessProbe = true,
    onSigterm = 'drain',
    startMs = 0,
    graceSeconds = 15,
  } = server
  const { container, volumes } = hostNode()
  const command = [nodeInPod, '-e', program, `${startMs}`, onSigterm]
  const apart = { topologyKey: 'kubernetes.io/hostname', labelSelector: { matchLabels: { app: 'web' } } }
  const hasClaim = server.accessMode !== undefined
  return {
    terminationGracePeriodSeconds: graceSeconds,
    ...(server.hasAntiAffinity && {
      affinity: { podAntiAffinity: { requiredDuringSchedulingIgnoredDuringExecution: [apart] } },
    }),
    containers: [
      {
        ...container,
        name: 'web',
        command: server.isBehindShell ? ['sh', '-c', '"$@"; echo ended', 'sh', ...command] : command,
        resources: { requests: { cpu: '100m' } },
        ...(hasReadinessProbe && {
          readinessProbe: { httpGet: { port: 8080 }, periodSeconds: 1, timeoutSeconds: 3 },
        }),
        ...(preStop !== 'none' && { lifecycle: { preStop } }),
        volumeMounts: [
          ...(container.volumeMounts ?? []),
          ...(hasClaim ? [{ name: 'data', mountPath: '/data' }] : []),
        ],
      },
    ],
    volumes: [
      ...volumes,
      ...(hasClaim ? [{ name: 'data', persistentVolumeClaim: { claimName: 'web' } }] : []),
    ],
  }
}
