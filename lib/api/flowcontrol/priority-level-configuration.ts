/** PriorityLevelConfiguration (flowcontrol.apiserver.k8s.io/v1): a share of the server's concurrency. */
import { allMetadata, type TableColumn } from '../kind.ts'
import { ageColumn, column, nameColumn, none } from '../meta/columns.ts'
import { checkEnum, checkBounds, collect, type FieldErrors } from '../meta/field-checks.ts'
import { forbiddenField, invalidValue, required } from '../meta/field-error.ts'
import { deepEqual, withDefaults, withFields } from '../meta/json.ts'
import { defineKind } from '../meta/kind-definition.ts'
import { validateConditionTypes } from '../meta/status-validation.ts'
import type {
  LimitedPriorityLevelConfiguration,
  PriorityLevelConfiguration,
  PriorityLevelConfigurationSpec,
  QueuingConfiguration,
} from '../types.ts'
import { mandatoryNames, priorityLevelObjects } from './bootstrap-objects.ts'

const queuesMax = 10_000_000
const entropyBitsMax = 60

function setLimitedDefaults(limited: LimitedPriorityLevelConfiguration): LimitedPriorityLevelConfiguration {
  const base = withDefaults(limited, { nominalConcurrencyShares: 30, lendablePercent: 0 })
  const response = base.limitResponse
  if (response?.queuing === undefined) return base
  const queuing = withDefaults(response.queuing, { queues: 64, handSize: 8, queueLengthLimit: 50 })
  return withFields(base, { limitResponse: withFields(response, { queuing }) })
}

function setSpecDefaults(spec: PriorityLevelConfigurationSpec): PriorityLevelConfigurationSpec {
  return withFields(spec, {
    exempt: spec.exempt && withDefaults(spec.exempt, { nominalConcurrencyShares: 0, lendablePercent: 0 }),
    limited: spec.limited && setLimitedDefaults(spec.limited),
  })
}

function validate({ metadata: { name = '' }, spec }: PriorityLevelConfiguration): FieldErrors {
  const { type = '', exempt, limited } = spec ?? {}
  const unknown = checkEnum('spec.type', type, ['Exempt', 'Limited'])
  if (unknown.length > 0) return unknown
  const misnamed =
    (name === 'exempt') !== (type === 'Exempt') &&
    invalidValue('spec.type', type, "type must be 'Exempt' if and only if name is 'exempt'")
  if (type === 'Exempt')
    return collect(
      misnamed,
      limited && forbiddenField('spec.limited', 'must be nil if the type is not Limited'),
      shareProblems(exempt ?? {}, 'spec.exempt'),
    )
  const fixed = mandatoryNames.has(name) && priorityLevelObjects.find((one) => one.metadata.name === name)
  return collect(
    misnamed,
    exempt && forbiddenField('spec.exempt', 'must be nil if the type is Limited'),
    limited
      ? limitedProblems(limited, 'spec.limited')
      : required('spec.limited', 'must not be empty when type is Limited'),
    limited &&
      fixed &&
      !deepEqual(fixed.spec, spec) &&
      invalidValue('spec', spec, `spec of '${name}' must equal the fixed value`),
  )
}

interface Shares {
  readonly nominalConcurrencyShares?: number | undefined
  readonly lendablePercent?: number | undefined
}

function shareProblems(
  { nominalConcurrencyShares: shares = 0, lendablePercent }: Shares,
  at: string,
): FieldErrors {
  return collect(
    shares < 0 && invalidValue(`${at}.nominalConcurrencyShares`, shares, 'must be a non-negative integer'),
    checkBounds(`${at}.lendablePercent`, lendablePercent, 0, 100),
  )
}

function limitedProblems(limited: LimitedPriorityLevelConfiguration, field: string): FieldErrors {
  const { borrowingLimitPercent: percent = 0, limitResponse } = limited
  const { type = '', queuing } = limitResponse ?? {}
  const at = `${field}.limitResponse.queuing`
  return collect(
    shareProblems(limited, field),
    percent < 0 &&
      invalidValue(`${field}.borrowingLimitPercent`, percent, 'if specified, must be a non-negative integer'),
    checkEnum(`${field}.limitResponse.type`, type, ['Queue', 'Reject']),
    type === 'Reject' &&
      queuing &&
      forbiddenField(at, 'must be nil if limited.limitResponse.type is not Limited'),
    type === 'Queue' &&
      (queuing
        ? queuingProblems(queuing, at)
        : required(at, 'must not be empty if limited.limitResponse.type is Limited')),
  )
}

function queuingProblems(queuing: QueuingConfiguration, field: string): FieldErrors {
  const { queues = 0, handSize = 0, queueLengthLimit = 0 } = queuing
  const problems = Object.entries({ queueLengthLimit, queues, handSize })
    .filter(([, value]) => value <= 0)
    .map(([name, value]) => invalidValue(`${field}.${name}`, value, 'must be positive'))
  if (problems.length > 0) return problems
  if (queues > queuesMax)
    return [invalidValue(`${field}.queues`, queues, `must not be greater than ${queuesMax}`)]
  if (handSize > queues)
    return [invalidValue(`${field}.handSize`, handSize, `should not be greater than queues (${queues})`)]
  const bits = entropyBits(queues, handSize)
  if (bits <= entropyBitsMax) return []
  const text = `required entropy bits of deckSize ${queues} and handSize ${handSize} should not be greater than ${entropyBitsMax}`
  return [invalidValue(`${field}.handSize`, handSize, text)]
}

/** The number of hash bits that shuffle sharding needs to deal a hand. */
function entropyBits(queues: number, handSize: number): number {
  let bits = 0
  for (let at = 0; at < handSize && bits <= entropyBitsMax; at += 1) bits += Math.log2(queues - at)
  return Math.ceil(bits)
}

const columns: readonly TableColumn<PriorityLevelConfiguration>[] = [
  nameColumn(),
  column('Type', 'Exempt or Limited.', ({ spec }) => spec?.type ?? ''),
  column('NominalConcurrencyShares', 'Share of the concurrency limit.', ({ spec }) =>
    String(spec?.limited?.nominalConcurrencyShares ?? spec?.exempt?.nominalConcurrencyShares ?? none),
  ),
  column('Queues', 'Number of queues.', ({ spec }) =>
    String(spec?.limited?.limitResponse?.queuing?.queues ?? none),
  ),
  column('HandSize', 'Number of queues assigned to each flow.', ({ spec }) =>
    String(spec?.limited?.limitResponse?.queuing?.handSize ?? none),
  ),
  column('QueueLengthLimit', 'Maximum number of waiting requests per queue.', ({ spec }) =>
    String(spec?.limited?.limitResponse?.queuing?.queueLengthLimit ?? none),
  ),
  ageColumn(),
]

export const priorityLevelConfigurations = defineKind<PriorityLevelConfiguration>({
  group: 'flowcontrol.apiserver.k8s.io',
  version: 'v1',
  kind: 'PriorityLevelConfiguration',
  resource: 'prioritylevelconfigurations',
  namespaced: false,
  definition: 'io.k8s.api.flowcontrol.v1.PriorityLevelConfiguration',
  statusKeeps: allMetadata,
  hasStatus: true,
  hasGeneration: true,
  setDefaults: (level) =>
    level.spec === undefined ? level : withFields(level, { spec: setSpecDefaults(level.spec) }),
  validate,
  validateStatusUpdate: ({ status }) => validateConditionTypes(status?.conditions),
  columns,
})
