/** The published bugs on which docs/guides/test-controller.md measures the search, by class. */
import { resources } from '../../../cli/exports/index.ts'
import type { KnownBug } from './known-bug.fixture.ts'
import type { ReconcilePass } from './operator.fixture.ts'

const { configMaps, pods, secrets, services, statefulSets } = resources
const { persistentVolumeClaims: claims, podDisruptionBudgets: budgets } = resources
const storage = '1Gi'
const service = { spec: { ports: [{ port: 80 }] } }
const scaleDown = [
  { replicas: 2, storage },
  { replicas: 1, storage },
] as const
const scaleDownAndUp = [...scaleDown, scaleDown[0]] as const
const resize = [{ storage }, { storage: '2Gi' }] as const

const intermediateStates: readonly KnownBug[] = [
  {
    report: 'K8SPSMDB-578',
    mistake: 'takes the first of two TLS Secrets as proof of both',
    steps: [{}],
    problem: 'missing: Secret default/ssl-internal',
    fault: 'crash:1:create:secrets:1',
    watches: [secrets],
    reconcile: async (pass, hasBug) => {
      if (hasBug && pass.get(secrets, 'ssl')) return
      await pass.ensure(secrets, 'ssl')
      await pass.ensure(secrets, 'ssl-internal')
    },
  },
  {
    report: 'K8SSAND-1023',
    mistake: 'creates the keystore that its pod mounts only together with the CA',
    steps: [{}],
    problem: 'missing: Secret default/keystore',
    fault: 'crash:1:create:secrets:1',
    watches: [secrets, pods],
    reconcile: async (pass, hasBug) => {
      const isNew = !pass.get(secrets, 'ca')
      await pass.ensure(secrets, 'ca')
      if (isNew || !hasBug) await pass.ensure(secrets, 'keystore')
      const volumes = [{ name: 'keys', secret: { secretName: 'keystore' } }]
      await pass.ensure(pods, 'db', { spec: { ...pass.podSpec, volumes } })
    },
  },
  {
    report: 'rabbitmq/cluster-operator#782',
    mistake: 'deletes the StatefulSet, its only record of the old size, before it resizes the claims',
    steps: resize,
    problem: 'different: PersistentVolumeClaim default/data-db-0',
    fault: 'crash:2:delete:statefulsets:1',
    watches: [statefulSets, claims],
    reconcile: async (pass, hasBug) => {
      if (!hasBug) await pass.resizeClaims()
      if (!pass.isResizing) return pass.ensureSet()
      await pass.remove(statefulSets, pass.get(statefulSets))
      if (hasBug) await pass.resizeClaims()
    },
  },
  {
    report: 'Orange-OpenSource/casskop#370',
    mistake: 'cannot continue a decommission whose pod is already gone',
    steps: scaleDown,
    problem: 'leaked: PersistentVolumeClaim default/data-db-1',
    fault: 'crash:2:patch:statefulsets:1',
    watches: [statefulSets, pods, claims],
    reconcile: async (pass, hasBug) => {
      const { replicas } = pass.spec
      if ((pass.get(statefulSets)?.spec?.replicas ?? 0) > replicas && !pass.status.decommission)
        await pass.setStatus({ decommission: 'Ongoing' })
      const { decommission } = pass.status
      if (hasBug && decommission === 'Ongoing' && !pass.get(pods, `db-${replicas}`)) return
      await pass.ensureSet()
      if (decommission === 'Ongoing') await pass.setStatus({ decommission: 'Finalizing' })
      if (decommission === 'Finalizing' || decommission === 'Done') await pass.removeUnusedClaims()
      if (decommission === 'Finalizing' && pass.claimsBeyond(replicas).length === 0)
        await pass.setStatus({ decommission: 'Done' })
    },
  },
  {
    report: 'konpyutaika/nifikop#49',
    mistake: 'updates the configuration before it records that the pod must restart',
    steps: [{ config: 'a' }, { config: 'b' }],
    problem: 'different: Pod default/db',
    fault: 'crash:2:patch:configmaps:1',
    watches: [configMaps, pods],
    reconcile: async (pass, hasBug) => {
      const map = pass.get(configMaps)
      const pod = pass.get(pods)
      const data = { config: pass.spec.config }
      if (map === undefined) return pass.ensure(configMaps, 'db', { data })
      if (map.data?.config !== data.config) {
        if (!hasBug) await pass.setStatus({ config: 'OutOfSync' })
        await pass.update(configMaps, map, { data })
        return pass.setStatus({ config: 'OutOfSync' })
      }
      if (pod && pass.status.config === 'OutOfSync') return pass.remove(pods, pod)
      await pass.setStatus({ config: 'InSync' })
      return pass.ensure(pods, 'db', { spec: pass.podSpec })
    },
  },
  {
    report: 'konpyutaika/nifikop#79',
    mistake: "records a node's state only in the pass that creates its pod",
    steps: [{}],
    problem: 'different: Database default/db',
    fault: 'crash:1:patch:databases/status:1',
    watches: [pods],
    reconcile: async (pass, hasBug) => {
      if (hasBug && pass.get(pods)) return
      await pass.ensure(pods, 'db', { spec: pass.podSpec })
      await pass.setStatus({ config: 'InSync' })
      await pass.setStatus({ upscale: 'Succeeded' })
    },
  },
]

const staleStates: readonly KnownBug[] = [
  {
    report: 'pravega/zookeeper-operator#312',
    mistake: "deletes the claims of a deleted cluster's successor",
    steps: [{ storage }, 'delete', { storage }],
    problem: 'wrongly deleted: PersistentVolumeClaim default/data-db-0',
    fault: 'stale:3:2',
    watches: [statefulSets, claims],
    reconcile: async (pass, isByName) => {
      // A finalizer runs once, so it must not overlook a claim that is not cached yet.
      const cleanUp = async () => pass.remove(claims, await pass.read(claims, 'data-db-0'), { isByName })
      if (!(await pass.finalize(cleanUp))) await pass.ensureSet()
    },
  },
  {
    report: 'pravega/zookeeper-operator#314',
    mistake: 'deletes a live claim when an old status shows a finished scale-down',
    steps: scaleDownAndUp,
    problem: 'wrongly deleted: PersistentVolumeClaim default/data-db-1',
    fault: 'stale:3:2:persistentvolumeclaims:1',
    watches: [statefulSets, claims],
    reconcile: (pass, isByName) => scaleByStatus(pass, { isByName }),
  },
  {
    report: 'rabbitmq/cluster-operator#648',
    mistake: "deletes the StatefulSet of a deleted cluster's successor",
    steps: [{}, 'delete', {}],
    problem: 'wrongly deleted: StatefulSet default/db',
    fault: 'stale:3:2',
    watches: [statefulSets],
    reconcile: async (pass, isByName) => {
      const cleanUp = () => pass.remove(statefulSets, pass.get(statefulSets), { isByName })
      if (!(await pass.finalize(cleanUp))) await pass.ensureSet()
    },
  },
  {
    report: 'rabbitmq/cluster-operator#653',
    mistake: 'replaces the StatefulSet again for a resize that has finished',
    steps: resize,
    problem: 'wrongly deleted: StatefulSet default/db',
    fault: 'stale:2:2:statefulsets:1',
    watches: [statefulSets, claims],
    reconcile: async (pass, isByName) => {
      await pass.resizeClaims()
      if (!pass.isResizing) return pass.ensureSet()
      return pass.remove(statefulSets, pass.get(statefulSets), { isByName })
    },
  },
  {
    report: 'Orange-OpenSource/casskop#321',
    mistake: 'replaces a PodDisruptionBudget that is already up to date',
    steps: [{ maxUnavailable: 2 }, { maxUnavailable: 1 }],
    problem: 'wrongly deleted: PodDisruptionBudget default/db',
    fault: 'stale:2:2',
    watches: [budgets],
    reconcile: async (pass, isByName) => {
      const budget = pass.get(budgets)
      const { maxUnavailable } = pass.spec
      if (budget?.spec?.maxUnavailable !== maxUnavailable) await pass.remove(budgets, budget, { isByName })
      await pass.ensure(budgets, 'db', { spec: { maxUnavailable } })
    },
  },
  {
    report: 'instaclustr/cassandra-operator#407',
    mistake: "deletes a live pod's claim when it sees that pod's predecessor terminating",
    steps: scaleDownAndUp,
    problem: 'wrongly deleted: PersistentVolumeClaim default/data-db-1',
    fault: 'stale:3:2:persistentvolumeclaims:1',
    watches: [statefulSets, pods, claims],
    reconcile: async (pass, isByName) => {
      await pass.ensureSet()
      await removeClaimsOfTerminatingPods(pass, { isByName })
      await pass.removeUnusedClaims()
    },
  },
  {
    report: 'K8SPSMDB-433',
    mistake: 'deletes the configuration servers although sharding is on again',
    steps: [{ sharding: true }, { sharding: false }, { sharding: true }],
    problem: 'wrongly deleted: StatefulSet default/db',
    fault: 'stale:3:2',
    watches: [statefulSets],
    reconcile: (pass, isByName) =>
      pass.spec.sharding ? pass.ensureSet() : pass.remove(statefulSets, pass.get(statefulSets), { isByName }),
  },
  {
    report: 'yugabyte/yugabyte-operator#36',
    mistake: 'deletes the Service of a port that is enabled again',
    steps: [{ uiPort: 80 }, { uiPort: 0 }, { uiPort: 80 }],
    problem: 'wrongly deleted: Service default/db',
    fault: 'stale:3:2',
    watches: [services],
    reconcile: (pass, isByName) =>
      pass.spec.uiPort
        ? pass.ensure(services, 'db', service)
        : pass.remove(services, pass.get(services), { isByName }),
  },
]

const unobservedStates: readonly KnownBug[] = [
  {
    report: 'instaclustr/cassandra-operator#398',
    mistake: 'deletes a claim only while it sees the pod terminating',
    steps: scaleDown,
    problem: 'leaked: PersistentVolumeClaim default/data-db-1',
    fault: 'expire:2:pods',
    watches: [statefulSets, pods, claims],
    reconcile: async (pass, hasBug) => {
      await pass.ensureSet()
      await (hasBug ? removeClaimsOfTerminatingPods(pass) : pass.removeUnusedClaims())
    },
  },
  {
    report: 'pravega/zookeeper-operator#453',
    mistake: "reuses a removed member's claim if it misses the end of the scale-down",
    steps: scaleDownAndUp,
    problem: 'different: PersistentVolumeClaim default/data-db-1',
    fault: 'missed',
    watches: [statefulSets, claims],
    reconcile: async (pass, hasBug) => {
      const set = pass.get(statefulSets)
      const size = set?.spec?.replicas ?? Infinity
      const [leftover] = pass.claimsBeyond(size)
      if (hasBug || !set || !leftover || size >= pass.spec.replicas) return scaleByStatus(pass)
      // The empty update fails if the cached size is outdated.
      await pass.update(statefulSets, set, {})
      return pass.remove(claims, leftover)
    },
  },
  {
    report: 'rabbitmq/cluster-operator#758',
    mistake: 'refuses a scale-down only if it has seen the larger size',
    steps: [{ replicas: 1 }, { replicas: 3 }, { replicas: 2 }],
    problem: 'different: StatefulSet default/db',
    fault: 'skip:2:databases',
    watches: [statefulSets],
    reconcile: async (pass, hasBug) => {
      if (!hasBug || pass.spec.replicas >= (pass.get(statefulSets)?.spec?.replicas ?? 0))
        await pass.ensureSet()
    },
  },
  {
    report: 'Orange-OpenSource/casskop#342',
    mistake: 'answers a size of zero by keeping whichever size it saw last',
    steps: [{ replicas: 2 }, { replicas: 1 }, { replicas: 0 }],
    problem: 'different: StatefulSet default/db',
    fault: 'skip:2:databases',
    watches: [statefulSets],
    reconcile: async (pass, hasBug) => {
      if (!hasBug || pass.spec.replicas > 0) await pass.ensureSet(Math.max(1, pass.spec.replicas))
    },
  },
]

const wrongReconciliations: readonly KnownBug[] = [
  {
    report: 'pravega/zookeeper-operator#474',
    mistake: 'applies the domain name only when it creates the Service',
    steps: [{}, { domainName: 'db.example' }],
    problem: 'different: Service default/db',
    fault: 'none',
    watches: [services],
    reconcile: async (pass, hasBug) => {
      const hostname = pass.spec.domainName
      if (!hasBug || !pass.get(services))
        await ensureService(pass, 'annotations', hostname ? { hostname } : {})
    },
  },
  {
    report: 'rabbitmq/cluster-operator#968',
    mistake: "never removes a Service's annotation",
    steps: [{ service: { annotations: { a: '1' } } }, { service: { annotations: { b: '2' } } }],
    problem: 'different: Service default/db',
    fault: 'none',
    watches: [services],
    reconcile: (pass, hasBug) => {
      const kept = hasBug ? pass.get(services)?.metadata.annotations : {}
      return ensureService(pass, 'annotations', { ...kept, ...pass.spec.service?.annotations })
    },
  },
  {
    report: 'xlab-uiuc/acto#84',
    mistake: 'never removes a label that came from an optional, nested field',
    steps: [{}, { extraServices: { seed: { additionalLabels: { a: '1' } } } }, {}],
    problem: 'different: Service default/db',
    fault: 'none',
    watches: [services],
    reconcile: (pass, hasBug) => {
      const kept = hasBug ? pass.get(services)?.metadata.labels : {}
      return ensureService(pass, 'labels', { ...kept, ...pass.spec.extraServices?.seed?.additionalLabels })
    },
  },
  {
    report: 'xlab-uiuc/acto#209',
    mistake: 'waits for ready pods before it applies the change that would repair them',
    steps: [{}, { image: 'does-not-exist' }, {}],
    problem: 'different: StatefulSet default/db',
    fault: 'none',
    watches: [statefulSets],
    reconcile: async (pass, hasBug) => {
      const set = pass.get(statefulSets)
      if (!hasBug || set?.status?.readyReplicas === set?.spec?.replicas) await pass.ensureSet()
    },
  },
  {
    report: 'OT-CONTAINER-KIT/redis-operator#291',
    mistake: 'crashes if the container that it wants to use does not exist',
    steps: [{}, { image: 'does-not-exist' }, {}],
    problem: 'crash loop: the controller repeatedly threw "no such container"',
    fault: 'none',
    watches: [statefulSets, pods],
    reconcile: async (pass, hasBug) => {
      await pass.ensureSet()
      const reason = pass.get(pods, 'db-0')?.status?.containerStatuses?.[0]?.state?.waiting?.reason
      if (hasBug && reason && reason !== 'ContainerCreating') throw new Error('no such container')
    },
  },
]

export const knownBugs = [...intermediateStates, ...staleStates, ...unobservedStates, ...wrongReconciliations]

/** Deletes surplus claims once the Database's own status shows that a scale-down has finished. */
async function scaleByStatus(pass: ReconcilePass, deletion?: { isByName: boolean }): Promise<void> {
  if (pass.status.readyReplicas === pass.spec.replicas)
    for (const claim of pass.claimsBeyond(pass.spec.replicas)) await pass.remove(claims, claim, deletion)
  await pass.ensureSet()
  await pass.setStatus({ readyReplicas: pass.get(statefulSets)?.status?.readyReplicas ?? 0 })
}

async function removeClaimsOfTerminatingPods(
  pass: ReconcilePass,
  deletion?: { isByName: boolean },
): Promise<void> {
  for (const claim of pass.claimsBeyond(pass.spec.replicas))
    if (pass.get(pods, claim.metadata.name?.replace('data-', ''))?.metadata.deletionTimestamp)
      await pass.remove(claims, claim, deletion)
}

async function ensureService(
  pass: ReconcilePass,
  field: 'labels' | 'annotations',
  wanted: object,
): Promise<void> {
  const found = pass.get(services)
  if (found === undefined) return pass.ensure(services, 'db', service, { [field]: wanted })
  const cleared = Object.fromEntries(Object.keys(found.metadata[field] ?? {}).map((key) => [key, null]))
  await pass.update(services, found, { metadata: { [field]: { ...cleared, ...wanted } } })
}
