/**
 * The default FlowSchemas and PriorityLevelConfigurations. `exempt` and `catch-all` are mandatory: flow
 * control uses them even if they have been deleted.
 *
 * Source: k8s.io/apiserver/pkg/apis/flowcontrol/bootstrap/default.go of Kubernetes 1.33.
 */
import type { Named } from '../persisted.ts'
import type {
  FlowSchema,
  PolicyRulesWithSubjects,
  PriorityLevelConfiguration,
  PriorityLevelConfigurationSpec,
  ResourcePolicyRule,
  Subject,
} from '../types.ts'

const apiVersion = 'flowcontrol.apiserver.k8s.io/v1'
/** If `true`, the apiserver resets the spec to the default on startup. */
export const autoUpdateAnnotation = 'apf.kubernetes.io/autoupdate-spec'
const everyone = ['system:unauthenticated', 'system:authenticated']

/** The apiserver always keeps these objects at their default spec. */
export const mandatoryNames: ReadonlySet<string> = new Set(['exempt', 'catch-all'])

function level(name: string, spec: PriorityLevelConfigurationSpec): Named<PriorityLevelConfiguration> {
  return { apiVersion, kind: 'PriorityLevelConfiguration', metadata: metadataOf(name), spec }
}

function metadataOf(name: string): Named<FlowSchema>['metadata'] {
  return { name, annotations: { [autoUpdateAnnotation]: 'true' } }
}

interface Queued {
  readonly shares: number
  readonly lendablePercent: number
  readonly queues: number
  readonly handSize: number
}

function queued(
  name: string,
  { shares, lendablePercent, queues, handSize }: Queued,
): Named<PriorityLevelConfiguration> {
  const queuing = { queues, handSize, queueLengthLimit: 50 }
  return level(name, {
    type: 'Limited',
    limited: {
      nominalConcurrencyShares: shares,
      lendablePercent,
      limitResponse: { type: 'Queue', queuing },
    },
  })
}

/** All priority levels, the mandatory ones first. */
export const priorityLevelObjects: readonly Named<PriorityLevelConfiguration>[] = [
  level('exempt', { type: 'Exempt', exempt: { nominalConcurrencyShares: 0, lendablePercent: 0 } }),
  level('catch-all', {
    type: 'Limited',
    limited: { nominalConcurrencyShares: 5, lendablePercent: 0, limitResponse: { type: 'Reject' } },
  }),
  queued('system', { shares: 30, lendablePercent: 33, queues: 64, handSize: 6 }),
  queued('node-high', { shares: 40, lendablePercent: 25, queues: 64, handSize: 6 }),
  queued('leader-election', { shares: 10, lendablePercent: 0, queues: 16, handSize: 4 }),
  queued('workload-high', { shares: 40, lendablePercent: 50, queues: 128, handSize: 6 }),
  queued('workload-low', { shares: 100, lendablePercent: 90, queues: 128, handSize: 6 }),
  queued('global-default', { shares: 20, lendablePercent: 50, queues: 128, handSize: 6 }),
]

interface Flow {
  readonly name: string
  readonly level: string
  readonly precedence: number
  readonly distinguisher?: 'ByUser' | 'ByNamespace'
  readonly rules: PolicyRulesWithSubjects
}

function schema({ name, level: levelName, precedence, distinguisher, rules }: Flow): Named<FlowSchema> {
  return {
    apiVersion,
    kind: 'FlowSchema',
    metadata: metadataOf(name),
    spec: {
      priorityLevelConfiguration: { name: levelName },
      matchingPrecedence: precedence,
      ...(distinguisher === undefined ? {} : { distinguisherMethod: { type: distinguisher } }),
      rules: [rules],
    },
  }
}

const groups = (...names: readonly string[]): readonly Subject[] =>
  names.map((name) => ({ kind: 'Group', group: { name } }))
const users = (...names: readonly string[]): readonly Subject[] =>
  names.map((name) => ({ kind: 'User', user: { name } }))
const systemAccounts = (...names: readonly string[]): readonly Subject[] =>
  names.map((name) => ({ kind: 'ServiceAccount', serviceAccount: { name, namespace: 'kube-system' } }))

const electionVerbs = ['get', 'create', 'update']

function namespaced(verbs: readonly string[], group: string, resource: string): ResourcePolicyRule {
  return { verbs, apiGroups: [group], resources: [resource], namespaces: ['*'] }
}

function everything(subjects: readonly Subject[]): PolicyRulesWithSubjects {
  const all = ['*']
  return {
    subjects,
    resourceRules: [{ verbs: all, apiGroups: all, resources: all, clusterScope: true, namespaces: all }],
    nonResourceRules: [{ verbs: all, nonResourceURLs: all }],
  }
}

const flows: readonly Flow[] = [
  { name: 'exempt', level: 'exempt', precedence: 1, rules: everything(groups('system:masters')) },
  {
    name: 'catch-all',
    level: 'catch-all',
    precedence: 10_000,
    distinguisher: 'ByUser',
    rules: everything(groups(...everyone)),
  },
  {
    name: 'probes',
    level: 'exempt',
    precedence: 2,
    rules: {
      subjects: groups(...everyone),
      nonResourceRules: [{ verbs: ['get'], nonResourceURLs: ['/healthz', '/readyz', '/livez'] }],
    },
  },
  {
    name: 'system-leader-election',
    level: 'leader-election',
    precedence: 100,
    distinguisher: 'ByUser',
    rules: {
      subjects: [...users('system:kube-controller-manager', 'system:kube-scheduler'), ...systemAccounts('*')],
      resourceRules: [namespaced(electionVerbs, 'coordination.k8s.io', 'leases')],
    },
  },
  {
    name: 'endpoint-controller',
    level: 'workload-high',
    precedence: 150,
    distinguisher: 'ByUser',
    rules: {
      subjects: [
        ...users('system:kube-controller-manager'),
        ...systemAccounts('endpoint-controller', 'endpointslicemirroring-controller'),
      ],
      resourceRules: [namespaced(electionVerbs, '', 'endpoints')],
    },
  },
  {
    name: 'workload-leader-election',
    level: 'leader-election',
    precedence: 200,
    distinguisher: 'ByUser',
    rules: {
      subjects: systemAccounts('*'),
      resourceRules: [namespaced(electionVerbs, 'coordination.k8s.io', 'leases')],
    },
  },
  {
    name: 'system-node-high',
    level: 'node-high',
    precedence: 400,
    distinguisher: 'ByUser',
    rules: {
      subjects: groups('system:nodes'),
      resourceRules: [
        {
          verbs: ['*'],
          apiGroups: [''],
          resources: ['nodes', 'nodes/status'],
          clusterScope: true,
          namespaces: ['*'],
        },
        namespaced(['*'], 'coordination.k8s.io', 'leases'),
      ],
    },
  },
  {
    name: 'system-nodes',
    level: 'system',
    precedence: 500,
    distinguisher: 'ByUser',
    rules: everything(groups('system:nodes')),
  },
  {
    name: 'kube-controller-manager',
    level: 'workload-high',
    precedence: 800,
    distinguisher: 'ByNamespace',
    rules: everything(users('system:kube-controller-manager')),
  },
  {
    name: 'kube-scheduler',
    level: 'workload-high',
    precedence: 800,
    distinguisher: 'ByNamespace',
    rules: everything(users('system:kube-scheduler')),
  },
  {
    name: 'kube-system-service-accounts',
    level: 'workload-high',
    precedence: 900,
    distinguisher: 'ByNamespace',
    rules: everything(systemAccounts('*')),
  },
  {
    name: 'service-accounts',
    level: 'workload-low',
    precedence: 9_000,
    distinguisher: 'ByUser',
    rules: everything(groups('system:serviceaccounts')),
  },
  {
    name: 'global-default',
    level: 'global-default',
    precedence: 9_900,
    distinguisher: 'ByUser',
    rules: everything(groups(...everyone)),
  },
]

/** All flow schemas, the mandatory ones first. */
export const flowSchemaObjects: readonly Named<FlowSchema>[] = flows.map(schema)
