/** PriorityLevelConfiguration (flowcontrol.apiserver.k8s.io/v1): a share of the server's concurrency. */
import { allMetadata, type Column } from '../kind.ts'
import { ageColumn, column, nameColumn, none } from '../meta/columns.ts'
import { type FieldError, forbiddenField, invalidValue, notSupported, required } from '../meta/field-error.ts'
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

const types = ['Exempt', 'Limited']
const responses = ['Queue', 'Reject']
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

function validate({ metadata, spec }: PriorityLevelConfiguration): readonly FieldError[] {
  const name = metadata.name ?? ''
  const type = spec?.type ?? ''
  if (!types.includes(type)) return [notSupported('spec.type', type, types)]
  const problems: FieldError[] = []
  if ((name === 'exempt') !== (type === 'Exempt'))
    problems.push(invalidValue('spec.type', type, "type must be 'Exempt' if and only if name is 'exempt'"))
  if (type === 'Exempt') {
    if (spec?.limited !== undefined)
      problems.push(forbiddenField('spec.limited', 'must be nil if the type is not Limited'))
    return [...problems, ...shareProblems(spec?.exempt ?? {}, 'spec.exempt')]
  }
  if (spec?.exempt !== undefined)
    problems.push(forbiddenField('spec.exempt', 'must be nil if the type is Limited'))
  if (spec?.limited === undefined)
    return [...problems, required('spec.limited', 'must not be empty when type is Limited')]
  problems.push(...limitedProblems(spec.limited, 'spec.limited'))
  const fixed = mandatoryNames.has(name) && priorityLevelObjects.find((one) => one.metadata.name === name)
  if (fixed && !deepEqual(fixed.spec, spec))
    problems.push(invalidValue('spec', spec, `spec of '${name}' must equal the fixed value`))
  return problems
}

interface Shares {
  readonly nominalConcurrencyShares?: number | undefined
  readonly lendablePercent?: number | undefined
}

function shareProblems(shares: Shares, field: string): readonly FieldError[] {
  const { nominalConcurrencyShares = 0, lendablePercent = 0 } = shares
  const problems: FieldError[] = []
  if (nominalConcurrencyShares < 0)
    problems.push(
      invalidValue(
        `${field}.nominalConcurrencyShares`,
        nominalConcurrencyShares,
        'must be a non-negative integer',
      ),
    )
  if (lendablePercent < 0 || lendablePercent > 100)
    problems.push(
      invalidValue(`${field}.lendablePercent`, lendablePercent, 'must be between 0 and 100, inclusive'),
    )
  return problems
}

function limitedProblems(limited: LimitedPriorityLevelConfiguration, field: string): readonly FieldError[] {
  const { borrowingLimitPercent = 0, limitResponse } = limited
  const problems = [...shareProblems(limited, field)]
  if (borrowingLimitPercent < 0)
    problems.push(
      invalidValue(
        `${field}.borrowingLimitPercent`,
        borrowingLimitPercent,
        'if specified, must be a non-negative integer',
      ),
    )
  const response = `${field}.limitResponse`
  const type = limitResponse?.type ?? ''
  if (!responses.includes(type)) return [...problems, notSupported(`${response}.type`, type, responses)]
  const { queuing } = limitResponse ?? {}
  if (type === 'Reject') {
    if (queuing === undefined) return problems
    const text = 'must be nil if limited.limitResponse.type is not Limited'
    return [...problems, forbiddenField(`${response}.queuing`, text)]
  }
  if (queuing === undefined) {
    const text = 'must not be empty if limited.limitResponse.type is Limited'
    return [...problems, required(`${response}.queuing`, text)]
  }
  return [...problems, ...queuingProblems(queuing, `${response}.queuing`)]
}

function queuingProblems(queuing: QueuingConfiguration, field: string): readonly FieldError[] {
  const { queues = 0, handSize = 0, queueLengthLimit = 0 } = queuing
  const problems: FieldError[] = []
  for (const [name, value] of Object.entries({ queueLengthLimit, queues, handSize }))
    if (value <= 0) problems.push(invalidValue(`${field}.${name}`, value, 'must be positive'))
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

const columns: readonly Column<PriorityLevelConfiguration>[] = [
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
