/** The variants of pods: what the scheduler reads, and what the kubelet's admission and pod plan read. */
import type { JsonObject } from '../../../lib/api/meta/json.ts'
import { sampleImageOf } from '../manifests.ts'
import type { VariantTable } from './variant.ts'

const hostname = 'kubernetes.io/hostname'
const required = 'requiredDuringSchedulingIgnoredDuringExecution'
const preferred = 'preferredDuringSchedulingIgnoredDuringExecution'

export const otherThan = (node: string): object => ({
  matchExpressions: [{ key: hostname, operator: 'NotIn', values: [node] }],
})

export function avoiding(node: string): JsonObject {
  return { [`pod.affinity.nodeAffinity.${required}.nodeSelectorTerms`]: [otherThan(node)] }
}

const running = (name: string, script: string, more: object = {}) => ({
  name,
  image: sampleImageOf(1),
  command: ['sh', '-c', script],
  ...more,
})
const cpus = (cpu: string) => ({ resources: { requests: { cpu } } })
/** Removes the resource requests, so that the variant's other constraint decides the placement. */
const small = { 'container.resources': null }
const port = (more: object) => ({
  ...small,
  'container.ports': [{ containerPort: 80, hostPort: 8080, ...more }],
})
const term = (app: string, more: object = {}) => ({
  topologyKey: hostname,
  labelSelector: { matchLabels: { app } },
  ...more,
})
const near = (app: string, more?: object) => ({
  ...small,
  [`pod.affinity.podAffinity.${required}`]: [term(app, more)],
})
const away = (app: string, more?: object) => ({
  ...small,
  [`pod.affinity.podAntiAffinity.${required}`]: [term(app, more)],
})
/** The pods of one `app` have the same constraint, and can use the same nodes. */
const spread = (app: string, more?: object) => ({
  ...small,
  'labels.app': app,
  'pod.nodeSelector': null,
  'pod.topologySpreadConstraints': [term(app, { maxSkew: 1, whenUnsatisfiable: 'DoNotSchedule', ...more })],
})

export const schedulingVariants: VariantTable = {
  create: [
    {
      'limits-only': { 'container.resources': { limits: { cpu: '3' } } },
      'large-init': { 'pod.initContainers': [running('i', 'true', cpus('3'))] },
      sidecar: { 'pod.initContainers': [running('i', 'serve', { ...cpus('1'), restartPolicy: 'Always' })] },
      'pod-requests': { ...small, 'pod.resources.requests.cpu': '3' },
      'udp-port': port({ protocol: 'UDP' }),
      'port-on-one-address': port({ hostIP: '127.0.0.1' }),
      'not-on-n1': avoiding('n1'),
      'only-on-n3': {
        [`pod.affinity.nodeAffinity.${required}.nodeSelectorTerms`]: [
          { matchFields: [{ key: 'metadata.name', operator: 'In', values: ['n3'] }] },
        ],
      },
      'tolerates-cordon': { 'pod.tolerations': [{ key: 'node.kubernetes.io/unschedulable', value: '' }] },
      together: { 'labels.app': 'together', ...near('together', { namespaceSelector: {} }) },
      follower: { 'labels.app': 'follower', ...near('any') },
      shy: { 'labels.app': 'shy', ...away('any') },
      'shy-elsewhere': away('any', { namespaces: ['default'] }),
      'one-in-all': { 'labels.app': 'one', ...away('one', { topologyKey: 'kubernetes.io/os' }) },
      spread: spread('spread'),
      'spread-untainted': spread('untainted', { nodeTaintsPolicy: 'Honor' }),
      'spread-over-two': { ...spread('two'), ...avoiding('n1') },
      'spread-counting-n1': { ...spread('all', { nodeAffinityPolicy: 'Ignore' }), ...avoiding('n1') },
      'spread-too-few-domains': spread('few', { minDomains: 9 }),
      preferences: {
        ...spread('soft', { whenUnsatisfiable: 'ScheduleAnyway' }),
        [`pod.affinity.nodeAffinity.${preferred}`]: [{ weight: 50, preference: otherThan('n1') }],
        [`pod.affinity.podAffinity.${preferred}`]: [{ weight: 20, podAffinityTerm: term('any') }],
        [`pod.affinity.podAntiAffinity.${preferred}`]: [{ weight: 30, podAffinityTerm: term('soft') }],
      },
      'other-scheduler': { 'pod.schedulerName': 'other' },
    },
  ],
}

const exec = (command: string) => ({ exec: { command: [command] } })
/** No restarts, so that a failing container ends its pod. Otherwise the cluster would never be at rest. */
const once = { 'pod.restartPolicy': 'Never', 'pod.containers': [running('c', 'serve')] }

/** The simulated nodes let this command fail at every second run in a container. */
export const flakyCommand: readonly string[] = ['true', 'flaky']

export const containerVariants: VariantTable = {
  create: [
    {
      'never-ready': { 'container.readinessProbe': exec('false') },
      'ready-late': {
        'container.readinessProbe': { ...exec('true'), periodSeconds: 1, successThreshold: 2 },
      },
      // Every second probe fails, so the pod stays ready. Otherwise the cluster would never be at rest.
      flaky: {
        'container.readinessProbe': {
          exec: { command: flakyCommand },
          periodSeconds: 1,
          failureThreshold: 2,
        },
      },
      'starts-late': {
        'container.startupProbe': { ...exec('true'), periodSeconds: 1, initialDelaySeconds: 2 },
      },
      'readiness-gate': { 'pod.readinessGates': [{ conditionType: 'example.com/gate' }] },
      unhealthy: {
        ...once,
        'container.livenessProbe': {
          ...exec('false'),
          periodSeconds: 1,
          failureThreshold: 2,
          terminationGracePeriodSeconds: 1,
        },
      },
      'failing-hook': { ...once, 'container.lifecycle.postStart': exec('false') },
      'failing-init': { ...once, 'pod.initContainers': [running('i', 'false')] },
      'own-policy': { 'pod.containers': [running('c', 'false', { restartPolicy: 'Never' })] },
      'restart-if-killed': {
        'pod.containers': [running('c', 'sleep 2', { restartPolicy: 'Never' })],
        'container.restartPolicyRules': [{ action: 'Restart', exitCodes: { operator: 'In', values: [137] } }],
      },
      windows: { 'pod.os.name': 'windows' },
      'unsafe-sysctl': { 'pod.securityContext.sysctls': [{ name: 'kernel.msgmax', value: '1' }] },
      'app-armor': { 'pod.securityContext.appArmorProfile.type': 'RuntimeDefault' },
    },
    {
      'slow-stop': { 'container.lifecycle.preStop.sleep.seconds': 1 },
      'always-pull': { 'container.imagePullPolicy': 'Always' },
      'host-network': { 'pod.hostNetwork': true },
    },
  ],
}
