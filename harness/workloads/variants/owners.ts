/** The variants of the objects that own pods. */
import { claimSpec } from '../manifests.ts'
import type { VariantGroup, VariantTable } from './variant.ts'
import { avoiding } from './pods.ts'

const selectors: VariantGroup = {
  'set-based-selector': ({ metadata }) => ({
    'spec.selector': { matchExpressions: [{ key: 'app', operator: 'In', values: [metadata.name] }] },
  }),
}
const history: VariantGroup = { 'no-history': { 'spec.revisionHistoryLimit': 0 } }
const rolling = (maxSurge: number | string, maxUnavailable: number | string) => ({
  rollingUpdate: { maxSurge, maxUnavailable },
})

export const replicaSetVariants: VariantTable = { create: [selectors] }

const tolerating = (value: string) => ({ 'pod.tolerations': [{ key: 'example.com/repair', value }] })

export const taintVariants: VariantTable = {
  create: [{ 'same-value': tolerating('disk'), 'other-value': tolerating('fan'), ...selectors }],
}

const slowly = { stabilizationWindowSeconds: 0, policies: [{ type: 'Pods', value: 1, periodSeconds: 15 }] }

export const replicationVariants: VariantTable = {
  create: [{ 'min-ready': { 'spec.minReadySeconds': 1 } }],
  autoscale: [
    {
      'never-up': { 'spec.behavior.scaleUp.selectPolicy': 'Disabled' },
      'never-down': { 'spec.behavior.scaleDown': { ...slowly, selectPolicy: 'Disabled' } },
      'one-by-one': { 'spec.behavior': { scaleUp: { ...slowly, tolerance: '500m' }, scaleDown: slowly } },
    },
  ],
}

export const deploymentVariants: VariantTable = {
  create: [
    selectors,
    { 'progress-deadline': { 'spec.progressDeadlineSeconds': 2 } },
    // `short-history` leaves the strategy alone, so that the verb's own strategies stay frequent.
    {
      'short-history': { 'spec.revisionHistoryLimit': 1 },
      percentages: { 'spec.strategy': rolling('30%', '60%') },
    },
  ],
  'scale-stuck-rollout': [{ 'progress-deadline': { 'spec.progressDeadlineSeconds': 1 } }],
}

const ordinals: VariantGroup = {
  'from-zero': { 'spec.ordinals.start': 0 },
  'from-one': { 'spec.ordinals.start': 1 },
}

export const statefulSetVariants: VariantTable = {
  create: [
    selectors,
    history,
    ordinals,
    {
      partition: { 'spec.updateStrategy.rollingUpdate.partition': 1 },
      // Only the model API keeps this field, whose feature gate is off by default.
      'two-at-once': {
        'spec.podManagementPolicy': 'Parallel',
        'spec.updateStrategy.rollingUpdate.maxUnavailable': 2,
      },
    },
  ],
  edit: [ordinals],
}

const retention = 'spec.persistentVolumeClaimRetentionPolicy'
const retentions: VariantGroup = {
  'delete-with-set': { [retention]: { whenDeleted: 'Delete' } },
  'delete-when-scaled': { [retention]: { whenScaled: 'Delete' } },
  'delete-always': { [retention]: { whenDeleted: 'Delete', whenScaled: 'Delete' } },
}
const twoClaims = ['data', 'logs'].map((name) => ({ metadata: { name }, spec: claimSpec('absent') }))

export const claimTemplateVariants: VariantTable = {
  create: [retentions, ordinals, { 'two-claims': { 'spec.volumeClaimTemplates': twoClaims } }],
  edit: [retentions, ordinals],
}

export const daemonSetVariants: VariantTable = {
  create: [
    selectors,
    history,
    {
      'on-delete': { 'spec.updateStrategy': { type: 'OnDelete' } },
      'half-unavailable': { 'spec.updateStrategy': rolling(0, '50%') },
      'half-surge': { 'spec.updateStrategy': rolling('50%', 0) },
    },
    {
      'not-on-n3': avoiding('n3'),
      'only-on-n1': { 'pod.nodeName': 'n1' },
      'host-network': { 'pod.hostNetwork': true },
      tolerant: {
        'pod.tolerations': [{ key: 'example.com/repair', operator: 'Exists', effect: 'NoExecute' }],
      },
    },
  ],
}

const indexed = { 'spec.completionMode': 'Indexed', 'spec.completions': 3 }
const failing = { 'container.command': ['sh', '-c', 'false'] }
const perIndex = (limit: number) => ({
  ...indexed,
  'spec.backoffLimit': 9,
  'spec.backoffLimitPerIndex': limit,
})
/** A policy for exit code 1. A failing script exits with 1, and a deleted pod with another code. */
const onExit = (action: string, operator: string) => ({
  'spec.podReplacementPolicy': 'Failed',
  'spec.podFailurePolicy.rules': [
    { action: 'Count', onPodConditions: [{ type: 'DisruptionTarget', status: 'True' }] },
    { action, onExitCodes: { containerName: 'c', operator, values: [1] } },
  ],
})

export const jobVariants: VariantTable = {
  create: [
    {
      'work-queue': { 'spec.completions': null, 'spec.completionMode': null },
      'restart-in-place': { ...failing, 'pod.restartPolicy': 'OnFailure' },
      'retry-each-index': { ...perIndex(1), 'spec.parallelism': 3 },
      'one-failed-index': { ...perIndex(0), ...failing, 'spec.maxFailedIndexes': 1 },
      'fail-index': { ...perIndex(1), ...failing, ...onExit('FailIndex', 'In') },
      'fail-job': { ...failing, ...onExit('FailJob', 'In') },
      'ignore-kills': onExit('Ignore', 'NotIn'),
      'two-successes': { ...indexed, 'spec.successPolicy.rules': [{ succeededCount: 2 }] },
      'leader-succeeds': { ...indexed, 'spec.successPolicy.rules': [{ succeededIndexes: '1' }] },
      'manual-selector': ({ metadata }) => {
        const labels = { task: metadata.annotations?.['serial'] }
        return {
          'spec.manualSelector': true,
          'spec.selector.matchLabels': labels,
          'spec.template.metadata': { labels },
        }
      },
    },
  ],
}

const failingOnce = { ...failing, 'spec.jobTemplate.spec.backoffLimit': 0 }

export const cronJobVariants: VariantTable = {
  create: [
    {
      'time-zone': { 'spec.timeZone': 'Asia/Tokyo', 'spec.schedule': '1 9 * * *' },
      'short-deadline': { 'spec.startingDeadlineSeconds': 1 },
      'long-deadline': { 'spec.startingDeadlineSeconds': 3600 },
      'keep-failures': failingOnce,
      'drop-failures': { ...failingOnce, 'spec.failedJobsHistoryLimit': 0 },
    },
  ],
}
