/** Workloads for the scheduler, the kubelet, and the controllers of nodes, volumes and Services. */
import { replicaSets } from '../../lib/api/apps/replica-set.ts'
import { endpoints } from '../../lib/api/core/endpoints.ts'
import { nodes } from '../../lib/api/core/node.ts'
import { persistentVolumes } from '../../lib/api/core/persistent-volume.ts'
import { persistentVolumeClaims } from '../../lib/api/core/persistent-volume-claim.ts'
import { pods } from '../../lib/api/core/pod.ts'
import { services } from '../../lib/api/core/service.ts'
import { isNotFound } from '../../lib/api/meta/status.ts'
import { serviceCIDRs } from '../../lib/api/networking/service-cidr.ts'
import { priorityClasses } from '../../lib/api/scheduling/priority-class.ts'
import { storageClasses } from '../../lib/api/storage/storage-class.ts'
import {
  garbageCollectorName,
  deletePod,
  indexes,
  killContainerVerb,
  relabel,
  scaleVerb,
} from './applications.ts'
import { claimSpec, sampleImageOf, replicated, sampleTemplateOf, versions } from './manifests.ts'
import { eitherBoolean, type WorkloadVerb, verb, type SimWorkload } from './workload.ts'

const names = ['a', 'b', 'c']
/**
 * The nodes that actions may change. The first node is left alone, so that ordinary pods always fit
 * somewhere.
 */
const laterNodes = ['n2', 'n3'] as const
const antiAffinity = {
  podAntiAffinity: {
    requiredDuringSchedulingIgnoredDuringExecution: [
      { labelSelector: { matchLabels: { app: 'apart' } }, topologyKey: 'kubernetes.io/hostname' },
    ],
  },
}

const cordon = verb({ node: laterNodes, unschedulable: eitherBoolean }, (user, { node, unschedulable }) =>
  user.patch(nodes, node, { spec: { unschedulable } }),
)

export const schedulingWorkload: SimWorkload = {
  name: 'scheduling',
  controllers: ['pod-garbage-collector-controller'],
  setUp: (user) => user.ensure(priorityClasses, 'high', { value: 100 }),
  verbs: {
    create: verb(
      {
        name: ['', '', ...names],
        count: [1, 3],
        cpu: ['3', '2', '1'],
        isHigh: eitherBoolean,
        needs: ['', '', 'port', 'apart', 'n2', 'gate', 'pinned', 'memory', 'ephemeral-storage'],
      },
      (user, { name, count, cpu, isHigh, needs }) => {
        const ports = needs === 'port' ? [{ containerPort: 80, hostPort: 8080 }] : undefined
        // With these factors, memory and storage fill a node as the same number of CPUs would.
        const scale = new Map([
          ['memory', 2],
          ['ephemeral-storage', 25],
        ]).get(needs)
        const requests = scale ? { [needs]: `${Number(cpu) * scale}Gi` } : { cpu }
        const pod = sampleTemplateOf(needs === 'apart' ? needs : 'any', 1, {
          containers: [{ name: 'c', image: sampleImageOf(1), resources: { requests }, ports }],
          priorityClassName: isHigh ? 'high' : undefined,
          affinity: needs === 'apart' ? antiAffinity : undefined,
          nodeSelector: needs === 'n2' ? { 'kubernetes.io/hostname': needs } : undefined,
          nodeName: needs === 'pinned' ? 'n3' : undefined,
          schedulingGates: needs === 'gate' ? [{ name: 'example.com/gate' }] : undefined,
        })
        return Promise.all(
          Array.from({ length: name === '' ? count : 1 }, () => user.create(pods, name, { ...pod })),
        )
      },
    ),
    // The scheduler can see the new label before the kubelet does.
    'label-and-select': verb({ node: laterNodes }, async (user, { node }) => {
      const nodeSelector = { [`example.com/label-${user.serial}`]: 'yes' }
      await user.patch(nodes, node, { metadata: { labels: nodeSelector } })
      await user.create(pods, '', { ...sampleTemplateOf('any', 1, { nodeSelector }) })
    }),
    ungate: verb({ index: indexes }, (user, { index }) =>
      user.withOne(pods, index, ({ metadata }) =>
        user.patch(pods, metadata.name, { spec: { schedulingGates: null } }),
      ),
    ),
    'delete-pod': deletePod,
    cordon,
  },
}

export const containersWorkload: SimWorkload = {
  name: 'containers',
  controllers: [],
  verbs: {
    create: verb(
      {
        name: names,
        program: ['Always:serve', 'Never:sleep 1', 'Never:false', 'OnFailure:sleep 2', 'Never:serve'],
        extra: ['', 'init', 'sidecar', 'second', 'deadline'],
      },
      (user, { name, program, extra }) => {
        const [restartPolicy, script = ''] = program.split(':')
        const running = (container: string, text: string) => ({
          name: container,
          image: sampleImageOf(1),
          command: ['sh', '-c', text],
        })
        const inits = {
          init: [running('i', 'sleep 1'), running('j', 'true')],
          sidecar: [{ ...running('i', 'serve'), restartPolicy: 'Always' }],
        }
        const pod = sampleTemplateOf(name, 1, {
          restartPolicy,
          containers: [running('c', script), ...(extra === 'second' ? [running('d', script)] : [])],
          initContainers: extra === 'init' || extra === 'sidecar' ? inits[extra] : undefined,
          activeDeadlineSeconds: extra === 'deadline' ? 3 : undefined,
        })
        return user.create(pods, name, { ...pod })
      },
    ),
    'delete-pod': deletePod,
    'force-delete': verb({ name: names }, (user, { name }) =>
      user.delete(pods, name, { gracePeriodSeconds: 0 }),
    ),
    // The kubelet's report of the exit races with a new pod of the same name.
    replace: verb({ index: indexes }, (user, { index }) =>
      user.withOne(pods, index, async (pod) => {
        const { name } = pod.metadata
        await user.delete(pods, name, { gracePeriodSeconds: 0 })
        await Promise.all([
          user.create(pods, name, { ...sampleTemplateOf(name) }),
          user.context.nodes?.killContainer(pod),
        ])
      }),
    ),
    'set-image': verb({ name: names, version: versions }, (user, { name, version }) =>
      user
        .of(pods)
        .patch(
          name,
          { spec: { containers: [{ name: 'c', image: sampleImageOf(version) }] } },
          { type: 'strategic' },
        ),
    ),
    'kill-container': killContainerVerb,
    reboot: verb({ node: ['n1', ...laterNodes] }, async (user, { node }) => user.context.nodes?.reboot(node)),
  },
}

const taintKey = 'example.com/repair'
/** Nodes without a kubelet. */
const bareNodes = ['bare-1', 'bare-2', 'bare-3']

const taint = verb(
  { node: laterNodes, effect: ['NoExecute', 'NoSchedule', ''] },
  async (user, { node, effect }) => {
    const { metadata, spec } = await user.api.resource(nodes).get(node)
    const others = (spec.taints ?? []).filter(({ key }) => key !== taintKey)
    const taints = effect === '' ? others : [...others, { key: taintKey, value: 'disk', effect }]
    await user.patch(nodes, node, {
      metadata: { resourceVersion: metadata.resourceVersion },
      spec: { taints },
    })
  },
)

/** Taints a node, and removes the taint before a pod's brief toleration of it expires. */
export const taintBriefly: WorkloadVerb = verb({ node: laterNodes }, async (user, { node }) => {
  await taint.run(user, { node, effect: 'NoExecute' })
  await user.sleep(2000)
  await taint.run(user, { node, effect: '' })
})

export const nodesWorkload: SimWorkload = {
  name: 'nodes',
  controllers: [
    'replicaset-controller',
    'taint-eviction-controller',
    'pod-garbage-collector-controller',
    'node-ipam-controller',
    'ttl-controller',
  ],
  verbs: {
    create: verb(
      { name: ['a', 'b'], tolerates: ['never', 'briefly', 'always'] },
      (user, { name, tolerates }) => {
        const toleration = {
          operator: 'Exists',
          effect: 'NoExecute',
          tolerationSeconds: tolerates === 'briefly' ? 3 : undefined,
        }
        const tolerations = tolerates === 'never' ? undefined : [toleration]
        return user.create(replicaSets, name, { spec: replicated(name, 3, { tolerations }) })
      },
    ),
    taint,
    cordon,
    scale: scaleVerb(replicaSets),
    register: verb({ node: bareNodes }, (user, { node }) =>
      user.create(nodes, node, { spec: { taints: [{ key: taintKey, effect: 'NoSchedule' }] } }),
    ),
    unregister: verb({ node: [...bareNodes, 'n3'] }, async (user, { node }) => {
      try {
        await user.delete(nodes, node)
      } finally {
        // Reboot the node so that it registers again. A running kubelet would take minutes to notice the
        // deletion.
        await user.sleep(1000)
        user.context.nodes?.reboot(node)
      }
    }),
    'strand-pod': verb({ nodeName: ['n1', 'n2', 'n3', 'bare-1'] }, (user, { nodeName }) =>
      user.create(pods, '', { ...sampleTemplateOf('stranded', 1, { nodeName }) }),
    ),
  },
  finish: async (user) => {
    // Cordon the tainted nodes. A pod with a brief toleration would be evicted and replaced there forever.
    for (const { metadata, spec } of user.all(nodes))
      if (spec.taints?.some(({ key, effect }) => key === taintKey && effect === 'NoExecute'))
        await user.patch(nodes, metadata.name, { spec: { unschedulable: true } })
    for (const name of bareNodes)
      await user.delete(nodes, name).catch((error: unknown) => {
        if (!isNotFound(error)) throw error
      })
  },
}

const classes = ['immediate', 'delayed'] as const

function volumeSpec(storageClassName: string, storage: string): object {
  return {
    storageClassName,
    accessModes: ['ReadWriteOnce'],
    capacity: { storage },
    hostPath: { path: '/data' },
  }
}

export const volumesWorkload: SimWorkload = {
  name: 'volumes',
  controllers: [
    'persistentvolume-binder-controller',
    'persistentvolume-protection-controller',
    'persistentvolumeclaim-protection-controller',
    'persistentvolume-expander-controller',
    'persistentvolume-attach-detach-controller',
    'ephemeral-volume-controller',
    garbageCollectorName,
  ],
  setUp: async (user) => {
    const provisioner = 'kubernetes.io/no-provisioner'
    await user.ensure(storageClasses, 'immediate', { provisioner })
    await user.ensure(storageClasses, 'delayed', { provisioner, volumeBindingMode: 'WaitForFirstConsumer' })
  },
  verbs: {
    'create-volumes': verb(
      { storageClassName: classes, storage: ['1Gi', '2Gi'], count: [2, 1] },
      (user, { storageClassName, storage, count }) => {
        const spec = volumeSpec(storageClassName, storage)
        return Promise.all(Array.from({ length: count }, () => user.create(persistentVolumes, '', { spec })))
      },
    ),
    'create-claims': verb(
      { storageClass: classes, storage: ['1Gi', '2Gi'], count: [1, 3] },
      (user, { storageClass, storage, count }) =>
        Promise.all(
          names
            .slice(0, count)
            .map((name) =>
              user.ensure(persistentVolumeClaims, name, { spec: claimSpec(storageClass, storage) }),
            ),
        ),
    ),
    // Creates a claim and its volume. Like an external provisioner, the verb reserves the volume by the
    // claim's uid.
    provision: verb({}, async (user) => {
      const spec = claimSpec('external', '1Gi')
      const { name, namespace, uid } = (
        await user.create(persistentVolumeClaims, `external-${user.serial}`, { spec })
      ).metadata
      const claimRef = { apiVersion: 'v1', kind: 'PersistentVolumeClaim', name, namespace, uid }
      await user.create(persistentVolumes, '', { spec: { ...volumeSpec('external', '1Gi'), claimRef } })
    }),
    'create-pod': verb(
      { claimName: [...names, ''], storageClass: classes },
      (user, { claimName, storageClass }) => {
        const source =
          claimName === ''
            ? { ephemeral: { volumeClaimTemplate: { spec: claimSpec(storageClass) } } }
            : { persistentVolumeClaim: { claimName } }
        return user.create(pods, '', {
          ...sampleTemplateOf('user', 1, { volumes: [{ name: 'data', ...source }] }),
        })
      },
    ),
    'delete-claim': verb({ name: names }, (user, { name }) => user.delete(persistentVolumeClaims, name)),
    'delete-volume': verb({ index: indexes }, (user, { index }) =>
      user.withOne(persistentVolumes, index, async ({ metadata, spec, status }) => {
        // Spare a provisioned volume until it is bound. As in Kubernetes, an earlier deletion blocks its
        // claim. See "a volume is deleted before its binding" in `transcripts/exemptions.txt`.
        if (!spec.csi || status.phase === 'Bound') await user.delete(persistentVolumes, metadata.name)
      }),
    ),
    'delete-pod': deletePod,
  },
}

/** Applies an exported Service with its Endpoints, which the controller's caches can see in either order. */
export const importService: WorkloadVerb = verb({}, async (user) => {
  const name = `imported-${user.serial}`
  const labels = { 'endpoints.kubernetes.io/managed-by': 'endpoint-controller' }
  await user.create(services, name, { spec: { selector: { app: 'b' }, ports: [{ port: 80 }] } })
  await user.create(endpoints, name, { metadata: { labels } })
})

export const endpointsWorkload: SimWorkload = {
  name: 'endpoints',
  controllers: [
    'replicaset-controller',
    'endpoints-controller',
    'endpointslice-controller',
    'endpointslice-mirroring-controller',
    'service-cidr-controller',
    garbageCollectorName,
  ],
  setUp: (user) => user.ensure(replicaSets, 'a', { spec: replicated('a', 2) }),
  verbs: {
    create: verb({ name: ['a', 'b'], app: ['a', 'a', 'b', ''] }, (user, { name, app }) =>
      user.create(services, name, {
        spec: { selector: app === '' ? undefined : { app }, ports: [{ port: 80 }] },
      }),
    ),
    select: verb({ name: ['a', 'b'], app: ['a', 'b'] }, (user, { name, app }) =>
      user.patch(services, name, { spec: { selector: { app } } }),
    ),
    delete: verb({ name: ['a', 'b'] }, (user, { name }) => user.delete(services, name)),
    'set-endpoints': verb({ ip: ['10.9.0.1', '10.9.0.2'] }, async (user, { ip }) => {
      await user.ensure(services, 'manual', { spec: { ports: [{ port: 80 }] } })
      await user
        .of(endpoints)
        .update(
          user.object(endpoints, 'manual', { subsets: [{ addresses: [{ ip }], ports: [{ port: 80 }] }] }),
        )
    }),
    'extend-range': verb({ step: ['add', 'use', 'delete'] }, (user, { step }) => {
      if (step === 'add') return user.create(serviceCIDRs, 'extra', { spec: { cidrs: ['10.97.0.0/24'] } })
      if (step === 'delete') return user.delete(serviceCIDRs, 'extra')
      return user.create(services, 'extra', { spec: { clusterIP: '10.97.0.9', ports: [{ port: 80 }] } })
    }),
    scale: scaleVerb(replicaSets),
    'delete-pod': deletePod,
    'kill-container': killContainerVerb,
    relabel,
  },
}
