/** Generates scenarios: a subject with random settings, and a random sequence of things that happen to it. */
import * as fc from 'fast-check'
import type { UpstreamScenario } from './scenario.ts'
import { draw } from '../../../lib/faults/run-arbitrary.ts'

type Text = fc.Arbitrary<string>
type Choice = string | number | Text

export function generateClusterScenarios(seed: number, count: number): readonly UpstreamScenario[] {
  const subjects = oneOf(
    deployment,
    deployment,
    replicaSet,
    statefulSet,
    statefulSet,
    daemonSet,
    daemonSet,
    job,
    job,
    cronJob,
    service,
    ownership,
    placement,
    volumes,
    devices,
    autoscaler,
  )
  return draw(subjects, seed, count).map((lines, index) => ({
    title: `seed ${seed}, scenario ${index}`,
    steps: lines
      .split('\n')
      .filter(Boolean)
      .map((line) => line.replace(/,? $/, '')),
  }))
}

function oneOf(...choices: readonly Choice[]): Text {
  return fc.oneof(...choices.map((one) => (typeof one === 'object' ? one : fc.constant(String(one)))))
}

function text(parts: TemplateStringsArray, ...holes: readonly Choice[]): Text {
  return fc.tuple(...holes.map((hole) => oneOf(hole))).map((values) => String.raw({ raw: parts }, ...values))
}

/** Each field is present in half of the results. */
function some(...fields: readonly Choice[]): Text {
  return fc.tuple(...fields.map((field) => oneOf('', field))).map((list) => list.filter(Boolean).join(', '))
}

function story(opening: Choice, ...events: readonly Choice[]): Text {
  const sequence = fc.array(oneOf(...events), { minLength: 2, maxLength: 5 }).map((list) => list.join('\n'))
  return text`${opening}\n${sequence}`
}

const flag = oneOf('true', 'false')
const replicas = text`spec.replicas: ${oneOf(0, 1, 2, 3)}`
const image = text`container.image: ${oneOf('ready', 'v2', 'v3', 'unready', 'unpullable')}`
const minReady = text`spec.minReadySeconds: ${oneOf(0, 0, 3000)}`
const historyLimit = text`spec.revisionHistoryLimit: ${oneOf(0, 1)}`
const propagation = text`propagationPolicy: ${oneOf('Background', 'Foreground', 'Orphan')}`
const podState = oneOf('ready', 'unready', 'crashing', 'exit-0', 'exit-1')
const budget = text`apply PodDisruptionBudget/web spec: {selector: {matchLabels: {app: web}}, ${oneOf('minAvailable', 'maxUnavailable')}: ${oneOf(0, 1, '50%')}}`
const bystander = oneOf(
  '',
  '',
  '',
  'apply Service/web',
  budget,
  'apply ResourceQuota/q spec.hard: {pods: 20, count/replicasets.apps: 9}',
)
const nodeChange = text`apply Node/~a ${oneOf('spec.unschedulable: true', 'spec.taints: [{key: a, effect: NoSchedule}]', 'spec.taints: [{key: a, effect: NoExecute}]')}`
const podMishap = oneOf(
  text`set Pod/web-* ${podState}`,
  text`set Pod/web-* ${podState}`,
  'delete Pod/web-*',
  'evict Pod/web-*',
  'apply Pod/web-* labels.app: other',
)

function workload(
  kind: string,
  options: { settings: Text; change: Text; refused: Choice; more?: Text },
): Text {
  const change = text`apply ${kind}/web ${options.change}`
  const event = oneOf(change, change, change, podMishap, podMishap, options.more ?? nodeChange)
  const refusal = text`refuse ${oneOf('create pods', 'delete pods', options.refused)}`
  const life = story(
    text`${bystander}\napply ${kind}/web ${options.settings}`,
    event,
    event,
    event,
    event,
    text`hold\n${event}\n${oneOf('', 'release')}`,
  )
  return text`${life}\n${oneOf('', text`delete ${kind}/web ${propagation}`, text`${refusal}\n${event}\n${oneOf('', 'allow')}`)}`
}

const rollout = text`spec.strategy: ${oneOf('{type: Recreate}', text`{rollingUpdate: {maxSurge: ${oneOf(1, '100%')}, maxUnavailable: ${oneOf(0, 1)}}}`, '{rollingUpdate: {maxSurge: 0, maxUnavailable: 50%}}')}`
const deployment = workload('Deployment', {
  settings: some(replicas, rollout, historyLimit, text`${minReady}, spec.progressDeadlineSeconds: 9000`),
  change: oneOf(image, image, replicas, replicas, text`spec.paused: ${flag}`, 'annotations.note: a'),
  refused: text`${oneOf('create', 'update', 'delete')} replicasets`,
})

const replicaSet = oneOf(
  ...['ReplicaSet', 'ReplicationController'].map((kind) =>
    workload(kind, {
      settings: some(replicas, image, minReady),
      change: oneOf(replicas, replicas, minReady),
      refused: 'update pods',
    }),
  ),
)

const claimTemplate =
  'spec.volumeClaimTemplates: [{metadata: {name: data}, spec: {storageClassName: ~, accessModes: [ReadWriteOnce], resources: {requests: {storage: 1Gi}}}}]'
const partition = text`spec.updateStrategy: ${oneOf('{type: OnDelete}', text`{rollingUpdate: {partition: ${oneOf(0, 1, 2)}}}`)}`
const statefulSet = workload('StatefulSet', {
  settings: some(
    replicas,
    partition,
    historyLimit,
    minReady,
    'spec.podManagementPolicy: Parallel',
    oneOf('spec.serviceName: web', 'spec.ordinals.start: 1', claimTemplate),
  ),
  change: oneOf(image, image, replicas, replicas, partition, text`spec.ordinals.start: ${oneOf(0, 1)}`),
  refused: oneOf('create controllerrevisions', 'delete controllerrevisions', 'create persistentvolumeclaims'),
})

const daemonUpdate = text`spec.updateStrategy: ${oneOf('{type: OnDelete}', '{rollingUpdate: {maxSurge: 100%, maxUnavailable: 0}}', '{rollingUpdate: {maxUnavailable: 2}}')}`
const daemonSet = workload('DaemonSet', {
  settings: text`${daemonUpdate}, ${some(image, minReady, historyLimit, 'container.resources.requests.cpu: 3')}`,
  change: oneOf(
    image,
    image,
    image,
    daemonUpdate,
    'pod.tolerations: [{operator: Exists}]',
    'pod.nodeSelector.disk: ssd',
  ),
  refused: oneOf('create controllerrevisions', 'update daemonsets/status'),
  more: oneOf(nodeChange, 'apply Node/~b labels.disk: ssd'),
})

const indexed = text`spec.completionMode: Indexed, spec.completions: 2, ${oneOf('spec.backoffLimitPerIndex: 0', 'spec.backoffLimitPerIndex: 1', 'spec.successPolicy.rules: [{succeededCount: 1}]')}`
const jobSettings = some(
  text`spec.parallelism: ${oneOf(0, 2, 2)}`,
  oneOf(text`spec.completions: ${oneOf(1, 2, 3)}`, indexed),
  text`spec.backoffLimit: ${oneOf(0, 1)}`,
  oneOf(
    'spec.podReplacementPolicy: Failed',
    'spec.suspend: true',
    text`spec.podFailurePolicy.rules: [{action: ${oneOf('FailJob', 'Ignore', 'Count')}, onExitCodes: {operator: In, values: [1]}}]`,
  ),
)
const jobEvent = oneOf(
  'set Pod/web-* exit-0',
  'set Pod/web-* unready',
  text`apply Job/web ${oneOf('spec.suspend: true', 'spec.suspend: false', 'spec.parallelism: 3', 'spec.activeDeadlineSeconds: 1')}`,
)
/** The wait outlasts the backoff after a second failure. */
const jobFailure = oneOf(
  '',
  text`${oneOf('set Pod/web-* exit-1', 'delete Pod/web-*', 'evict Pod/web-*')}\nwait 25`,
)
const job = text`${oneOf('', '', 'hold')}\napply Job/web ${jobSettings}\n${jobFailure}\n${jobEvent}\n${jobFailure}\n${oneOf('', '', 'refuse create pods')}\n${jobEvent}\n${oneOf(jobEvent, 'apply Job/web spec.ttlSecondsAfterFinished: 0', text`delete Job/web ${propagation}`)}`

const cronJob = story(
  text`apply CronJob/web spec.jobTemplate.spec.backoffLimit: 0, spec.concurrencyPolicy: ${oneOf('Forbid', 'Replace')}, ${some('spec.successfulJobsHistoryLimit: 0', 'spec.failedJobsHistoryLimit: 0')}\nstatus CronJob/web status.lastScheduleTime: "2020-01-01T00:00:00Z"`,
  text`apply CronJob/web spec.schedule: ${oneOf(1, 2, 3)} 0 1 1 *`,
  text`apply CronJob/web spec.suspend: ${flag}`,
  text`set Pod/web-* ${oneOf('exit-0', 'exit-1')}`,
  'delete Job/web-*',
  text`refuse ${oneOf('create', 'delete')} jobs`,
)

const letter = oneOf('a', 'b', 'c')
const serviceChange = oneOf(
  text`spec.publishNotReadyAddresses: ${flag}`,
  'spec.ports: [{name: a, port: 80, targetPort: http}, {name: b, port: 53, protocol: UDP}]',
  'spec.ports: [{port: 80, targetPort: http}]',
  'spec.trafficDistribution: PreferSameNode',
  'labels.a: b',
  'spec.selector.app: other',
)
const backend = text`labels.app: web, ${some(image, text`container.ports: [{name: http, containerPort: ${oneOf(80, 81)}}]`, 'spec.hostname: a, spec.subdomain: web')}`
const service = story(
  text`apply Pod/web-a ${backend}\napply Service/web ${some('spec.clusterIP: None', serviceChange)}\napply Pod/web-b ${backend}`,
  text`apply Service/web ${serviceChange}`,
  podMishap,
  podMishap,
  'hold',
  budget,
  text`refuse update ${oneOf('endpoints', 'endpointslices')}`,
)

const owner = text`{ref(ConfigMap/${oneOf('a', 'b')}), blockOwnerDeletion: ${flag}}`
const kept = some('finalizers: [example.com/keep]')
const ownership = story(
  text`apply ConfigMap/a ${kept}\napply ConfigMap/b ownerReferences: [{ref(ConfigMap/a), blockOwnerDeletion: ${flag}}]\napply ConfigMap/c ownerReferences: [${owner}], ${kept}`,
  text`apply ${oneOf('Secret', 'Widget')}/${letter} ownerReferences: [${owner}${oneOf('', ', {ref(ConfigMap/c)}')}], ${kept}`,
  text`delete ConfigMap/${letter} ${propagation}`,
  text`apply ConfigMap/${letter} finalizers: null`,
)

const neighbours = 'topologyKey: kubernetes.io/hostname, labelSelector: {matchLabels: {app: a}}'
const demands = some(
  text`container.resources.requests.cpu: ${oneOf(1, 3, 3)}`,
  'spec.priorityClassName: ~',
  oneOf(
    'container.ports: [{containerPort: 80, hostPort: 80}]',
    'spec.tolerations: [{key: a, operator: Exists}]',
    'spec.nodeSelector.disk: ssd',
    text`spec.affinity.${oneOf('podAffinity', 'podAntiAffinity')}.requiredDuringSchedulingIgnoredDuringExecution: [{${neighbours}}]`,
    `spec.topologySpreadConstraints: [{maxSkew: 1, minDomains: 2, whenUnsatisfiable: DoNotSchedule, ${neighbours}}]`,
  ),
)
const placement = story(
  text`apply PriorityClass/~ value: 10\n${oneOf('', 'hold')}\napply Pod/a ${demands}\napply Pod/b ${demands}\napply Pod/c ${demands}`,
  text`delete Pod/${letter}`,
  nodeChange,
  'release',
  'apply Node/~a labels.disk: ssd',
)

const access = some('spec.accessModes: [ReadWriteMany]')
/**
 * Kubernetes looks at pending claims every 15 seconds. Nothing is attached, because the step at which an
 * attachment times out would depend on the speed of the machine.
 */
const volumes = story(
  text`apply CSIDriver/~.example.com spec.attachRequired: false\napply StorageClass/~ ${some('volumeBindingMode: WaitForFirstConsumer', 'provisioner: kubernetes.io/no-provisioner')}\napply PersistentVolume/~a ${some('spec.capacity.storage: 2Gi', 'spec.persistentVolumeReclaimPolicy: Delete', oneOf(access, 'spec.claimRef: {namespace: ~, name: a}'))}\napply PersistentVolumeClaim/a ${some('spec.volumeName: ~a', oneOf(access, 'spec.resources.requests.storage: 2Gi'))}\nwait 18`,
  text`${oneOf('apply PersistentVolumeClaim/b', 'delete PersistentVolumeClaim/a', 'delete PersistentVolume/~a', 'delete Pod/a', 'apply Pod/a spec.volumes: [{name: v, persistentVolumeClaim: {claimName: a}}]')}\nwait 18`,
)

const request = text`devices.requests.0.exactly.${oneOf('count: 1', 'count: 2', 'count: 3', 'allocationMode: All')}`
const consumer = text`spec.resourceClaims: [{name: r, ${oneOf('resourceClaimName', 'resourceClaimTemplateName')}: gpu}]`
const devices = story(
  text`apply DeviceClass/~\napply ResourceSlice/~ spec.devices: [{name: d0}, {name: d1}]\napply ResourceClaim/gpu spec.${request}\napply ResourceClaimTemplate/gpu spec.spec.${request}\napply Pod/a ${consumer}\napply Pod/b ${consumer}`,
  text`delete ${oneOf('Pod/a', 'Pod/b', 'ResourceClaim/gpu', 'ResourceSlice/~')}`,
  'set Pod/a exit-0',
  'hold',
)

const load = text`apply ExternalMetricValue/a value: "${oneOf(0, 10, 21, 25, 90)}"`
const autoscaler = text`apply Deployment/web ${replicas}\n${load}\napply HorizontalPodAutoscaler/web spec.metrics: [{type: External, external: {metric: {name: queues}, target: {type: AverageValue, averageValue: 10}}}], ${some('spec.minReplicas: 2', 'spec.maxReplicas: 2', text`spec.behavior.${oneOf('scaleUp', 'scaleDown')}.${oneOf('selectPolicy: Disabled', 'stabilizationWindowSeconds: 0', 'stabilizationWindowSeconds: 900')}`)}\nwait 50\n${oneOf(load, load, 'delete ExternalMetricValue/a', 'delete Deployment/web')}\nwait 35`
