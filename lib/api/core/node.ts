/**
 * Node (v1): a machine that runs pods.
 *
 * Source: kubernetes pkg/apis/core/validation/validation.go (ValidateNode*), printers.go (printNode).
 */
import { isDefined } from '../../platform/narrowing.ts'
import type { Features } from '../features.ts'
import type { TableColumn } from '../kind.ts'
import { ageColumn, column, nameColumn, none, unknownText } from '../meta/columns.ts'
import { findCondition } from '../meta/conditions.ts'
import {
  checkEach,
  checkText,
  checkUnique,
  collect,
  type FieldErrors,
  requireEnum,
} from '../meta/field-checks.ts'
import { forbiddenField, invalidValue } from '../meta/field-error.ts'
import { dualStackProblems, ipBlockProblems, ipBlockWarnings } from '../meta/ip-validation.ts'
import { deepEqual, withDefaults, withFields } from '../meta/json.ts'
import { defineKind } from '../meta/kind-definition.ts'
import { labelValueProblems, qualifiedNameProblems } from '../meta/names.ts'
import type { Node, Taint } from '../types.ts'
import { validateAmounts } from './resource-validation.ts'

const effects = ['NoExecute', 'NoSchedule', 'PreferNoSchedule']
const rolePrefix = 'node-role.kubernetes.io/'

/**
 * `allocatable` defaults to `capacity`. `podCIDR` mirrors `podCIDRs[0]` and takes precedence on a mismatch.
 */
function setDefaults(node: Node): Node {
  const { spec, status } = node
  const first = spec?.podCIDRs?.[0]
  const podCIDR = spec?.podCIDR ?? first
  return withFields(node, {
    spec:
      spec &&
      withFields(spec, { podCIDR, podCIDRs: podCIDR && podCIDR !== first ? [podCIDR] : spec.podCIDRs }),
    status: status && withDefaults(status, { allocatable: status.capacity }),
  })
}

function validateTaints(taints: readonly Taint[] | undefined): FieldErrors {
  return collect(
    checkEach('spec.taints', taints, (at, { key = '', value, effect }: Partial<Taint>) =>
      collect(
        checkText(`${at}.key`, key, qualifiedNameProblems),
        checkText(`${at}.value`, value, labelValueProblems),
        requireEnum(`${at}.effect`, effect, effects),
      ),
    ),
    checkUnique(
      'spec.taints',
      taints?.map(({ key, effect }) => `${key}:${effect}`),
    ),
  )
}

function validateUpdate({ spec: next = {} }: Node, { spec: previous = {} }: Node): FieldErrors {
  const { podCIDRs = [], providerID = '' } = previous
  return collect(
    podCIDRs.length > 0 &&
      !deepEqual(podCIDRs, next.podCIDRs) &&
      forbiddenField('spec.podCIDRs', 'node updates may not change podCIDR except from "" to valid'),
    next.externalID !== previous.externalID && forbiddenField('spec.externalID', 'may not be updated'),
    providerID !== '' &&
      providerID !== next.providerID &&
      forbiddenField('spec.providerID', 'node updates may not change providerID except from "" to valid'),
  )
}

function statusText({ spec, status }: Node): string {
  const ready = findCondition(status?.conditions, 'Ready')
  const text = ready === undefined ? 'Unknown' : ready.status === 'True' ? 'Ready' : 'NotReady'
  return spec?.unschedulable === true ? `${text},SchedulingDisabled` : text
}

function rolesText({ metadata }: Node): string {
  const roles = Object.entries(metadata?.labels ?? {})
    .map(([key, value]) => {
      if (key.startsWith(rolePrefix) && key.length > rolePrefix.length) return key.slice(rolePrefix.length)
      return key === 'kubernetes.io/role' && value !== '' ? value : undefined
    })
    .filter(isDefined)
  return [...new Set(roles)].sort().join(',') || none
}

function addressText(type: string): (node: Node) => string {
  return ({ status }) => status?.addresses?.find((address) => address.type === type)?.address ?? none
}

const wide = { wide: true }

const columns: readonly TableColumn<Node>[] = [
  nameColumn(),
  column('Status', 'The status of the node', statusText),
  column('Roles', 'The roles of the node', rolesText),
  ageColumn(),
  column(
    'Version',
    'Kubelet Version reported by the node.',
    ({ status }) => status?.nodeInfo?.kubeletVersion ?? '',
  ),
  column('Internal-IP', 'Address inside the cluster.', addressText('InternalIP'), wide),
  column('External-IP', 'Address outside the cluster.', addressText('ExternalIP'), wide),
  column(
    'OS-Image',
    'Operating system of the node.',
    ({ status }) => status?.nodeInfo?.osImage || unknownText,
    wide,
  ),
  column(
    'Kernel-Version',
    'Kernel of the node.',
    ({ status }) => status?.nodeInfo?.kernelVersion || unknownText,
    wide,
  ),
  column(
    'Container-Runtime',
    'Container runtime and version.',
    ({ status }) => status?.nodeInfo?.containerRuntimeVersion || unknownText,
    wide,
  ),
]

function validate(node: Node, features: Features): FieldErrors {
  const { taints, podCIDRs = [] } = node.spec ?? {}
  return collect(
    validateTaints(taints),
    checkEach('spec.podCIDRs', podCIDRs, ipBlockProblems),
    dualStackProblems('spec.podCIDRs', podCIDRs, 'CIDR'),
    validateStatus(node, features),
  )
}

/** Dynamic kubelet configuration was removed in Kubernetes 1.24. */
function withoutConfigSource(node: Node): Node {
  return withFields(node, { spec: node.spec && withFields(node.spec, { configSource: undefined }) })
}

function validateStatus({ status }: Node, { minor }: Features): FieldErrors {
  return collect(
    validateAmounts('status.capacity', status?.capacity),
    validateAmounts('status.allocatable', status?.allocatable),
    checkUnique('status.addresses', status?.addresses),
    minor >= 35 && declaredFeatureProblems(status?.declaredFeatures ?? []),
  )
}

function declaredFeatureProblems(names: readonly string[]): FieldErrors {
  return names.flatMap((name, index) => {
    const at = `status.declaredFeatures[${index}]`
    return collect(
      (name.length > 253 || !/^[A-Z][a-zA-Z0-9]*(\/[a-zA-Z][a-zA-Z0-9]*)*$/.test(name)) &&
        invalidValue(
          at,
          name,
          'must have at most 253 characters, in the form MyFeature or MyFeature/mySubFeature',
        ),
      index > 0 &&
        (names[index - 1] ?? '') >= name &&
        invalidValue(at, name, 'list must be sorted alphabetically, without duplicates'),
    )
  })
}

function warnings({ spec }: Node): readonly string[] {
  const ranges = (spec?.podCIDRs ?? []).flatMap((cidr, index) =>
    ipBlockWarnings(`spec.podCIDRs[${index}]`, cidr),
  )
  return spec?.externalID
    ? [...ranges, 'spec.externalID: this field is deprecated, and is unused by Kubernetes']
    : ranges
}

export const nodes = defineKind<Node>({
  group: '',
  version: 'v1',
  kind: 'Node',
  resource: 'nodes',
  namespaced: false,
  definition: 'io.k8s.api.core.v1.Node',
  shortNames: ['no'],
  storagePath: 'minions',
  hasStatus: true,
  subresources: [
    {
      name: 'proxy',
      verbs: ['create', 'delete', 'get', 'patch', 'update'],
      group: '',
      version: 'v1',
      kind: 'NodeProxyOptions',
    },
  ],
  setDefaults,
  // The status is kept on create, because the kubelet sends it when it registers the node.
  prepareForCreate: withoutConfigSource,
  prepareForUpdate: (next, previous) => (previous.spec?.configSource ? next : withoutConfigSource(next)),
  // Kubernetes 1.24 removed dynamic kubelet configuration.
  prepareForStatusUpdate: (next, previous) =>
    next.status?.config && !previous.status?.config
      ? withFields(next, { status: withFields(next.status, { config: undefined }) })
      : next,
  validate,
  validateStatusUpdate: (next, _previous, features) => validateStatus(next, features),
  warnings,
  validateUpdate,
  columns,
  selectableFields: { 'spec.unschedulable': ({ spec }) => String(spec?.unschedulable ?? false) },
})
