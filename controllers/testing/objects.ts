/** Small objects for tests. */
import { configMaps } from '../../lib/api/core/config-map.ts'
import { anyKind } from '../../lib/api/meta/kind-definition.ts'
import { ownerReferenceFor } from '../../lib/api/meta/owner.ts'
import { formatApiTime } from '../../lib/api/meta/time.ts'
import type { Deployment, Identified, Node, Pod, StatefulSet, Unsaved } from '../../lib/api/persisted.ts'
import { persisted } from '../../lib/api/testing/persisted-meta.ts'
import type { DeploymentSpec, PodSpec } from '../../lib/api/types.ts'
import type { Kind, Resource } from '../../lib/api/kind.ts'
import type { ApiObject } from '../../lib/client/index.ts'

/** A custom resource kind. */
export const testWidgets: Kind = {
  ...anyKind(configMaps),
  group: 'example.com',
  kind: 'Widget',
  resource: 'widgets',
  storagePath: 'example.com/widgets',
}

/** The initial time of test clocks: 2026-01-01T00:00:00Z. */
export const epochMs = 1_767_225_600_000

export interface PodOptions {
  readonly name: string
  readonly uid?: string
  readonly namespace?: string
  readonly phase?: string
  readonly ready?: boolean
  readonly readySinceMs?: number
  readonly nodeName?: string
  readonly labels?: Readonly<Record<string, string>>
  readonly annotations?: Readonly<Record<string, string>>
  readonly finalizers?: readonly string[]
  readonly createdMs?: number
  readonly deleted?: boolean
  readonly restarts?: number
  readonly ip?: string
  readonly spec?: Partial<PodSpec>
  readonly owner?: {
    readonly object: Identified<ApiObject>
    readonly resource: Pick<Resource, 'group' | 'version' | 'kind' | 'resource' | 'namespaced'>
  }
}

export function testPod(options: PodOptions): Pod {
  const { name, phase = 'Running', ready = phase === 'Running', createdMs = epochMs } = options
  const readyAt = formatApiTime(options.readySinceMs ?? createdMs)
  return persisted<Unsaved<Pod>>({
    apiVersion: 'v1',
    kind: 'Pod',
    metadata: {
      name,
      namespace: options.namespace ?? 'default',
      uid: options.uid ?? `uid-${name}`,
      resourceVersion: '1',
      labels: options.labels,
      annotations: options.annotations,
      finalizers: options.finalizers,
      creationTimestamp: formatApiTime(createdMs),
      ...(options.deleted ? { deletionTimestamp: formatApiTime(createdMs) } : {}),
      ...(options.owner
        ? { ownerReferences: [ownerReferenceFor(options.owner.object, options.owner.resource)] }
        : {}),
    },
    spec: { containers: [{ name: 'c', image: 'web:1' }], nodeName: options.nodeName, ...options.spec },
    status: {
      phase,
      conditions: [{ type: 'Ready', status: ready ? 'True' : 'False', lastTransitionTime: readyAt }],
      containerStatuses: [{ name: 'c', ready, restartCount: options.restarts ?? 0, image: '', imageID: '' }],
      ...(options.ip === undefined ? {} : { podIP: options.ip, podIPs: [{ ip: options.ip }] }),
    },
  })
}

/** A Deployment with the server's defaults applied. */
export function deploymentOf(
  name: string,
  spec: Partial<DeploymentSpec> & { readonly image?: string } = {},
): Deployment {
  const { image = 'web:1', ...rest } = spec
  const labels = { app: name }
  return persisted<Unsaved<Deployment>>({
    apiVersion: 'apps/v1',
    kind: 'Deployment',
    metadata: { name, namespace: 'default', uid: `uid-${name}`, generation: 1, resourceVersion: '1', labels },
    spec: {
      replicas: 3,
      progressDeadlineSeconds: 600,
      revisionHistoryLimit: 10,
      selector: { matchLabels: labels },
      strategy: { type: 'RollingUpdate', rollingUpdate: { maxSurge: '25%', maxUnavailable: '25%' } },
      template: { metadata: { labels }, spec: { containers: [{ name: 'web', image }] } },
      ...rest,
    },
  })
}

export function statefulSetOf(name: string): StatefulSet {
  const labels = { app: name }
  const template = { metadata: { labels }, spec: { containers: [{ name: 'web', image: 'web:1' }] } }
  return persisted<Unsaved<StatefulSet>>({
    apiVersion: 'apps/v1',
    kind: 'StatefulSet',
    metadata: { name, namespace: 'default', uid: `uid-${name}`, generation: 1, resourceVersion: '1' },
    spec: { replicas: 1, serviceName: name, selector: { matchLabels: labels }, template },
  })
}

export function testNode(
  name: string,
  options: { readonly ready?: 'True' | 'False' | 'Unknown'; readonly taints?: Node['spec'] } = {},
): Node {
  const conditions = [
    { type: 'Ready', status: options.ready ?? 'True', lastHeartbeatTime: formatApiTime(epochMs) },
  ]
  return {
    apiVersion: 'v1',
    kind: 'Node',
    metadata: { name, uid: `uid-${name}`, resourceVersion: '1', creationTimestamp: formatApiTime(epochMs) },
    spec: { ...options.taints },
    status: { conditions },
  }
}
