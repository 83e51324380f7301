/**
 * Derives flow control's configuration from FlowSchemas and PriorityLevelConfigurations: the schemas in
 * matching order, and the seats of each level.
 *
 *     nominal  the level's share of all seats
 *     lower    seats that it never lends
 *     upper    nominal plus the seats that it may borrow
 *
 * Source: Kubernetes docs, "API Priority and Fairness"; KEP-1040.
 */
import type { Named } from '../../../lib/api/persisted.ts'
import type { FlowSchema, PriorityLevelConfiguration, QueuingConfiguration } from '../../../lib/api/types.ts'
import {
  flowSchemaObjects,
  mandatoryNames,
  priorityLevelObjects,
} from '../../../lib/api/flowcontrol/bootstrap-objects.ts'

const precedenceDefault = 1000

export interface Queuing {
  readonly queues: number
  readonly handSize: number
  readonly queueLengthMax: number
}

export interface LevelConfig {
  readonly name: string
  readonly uid: string
  /** Exempt requests never wait for seats. */
  readonly isExempt: boolean
  readonly nominalSeats: number
  readonly lowerSeats: number
  readonly upperSeats: number
  /** If undefined, a request without a free seat is rejected. */
  readonly queuing: Queuing | undefined
}

export interface Flow {
  readonly schema: Named<FlowSchema>
  readonly level: string
}

export interface FlowConfig {
  readonly seats: number
  readonly flows: readonly Flow[]
  readonly levels: ReadonlyMap<string, LevelConfig>
}

/** Missing mandatory objects are replaced by their defaults. */
export function flowConfigOf(
  seats: number,
  stored: {
    readonly schemas: readonly Named<FlowSchema>[]
    readonly levels: readonly Named<PriorityLevelConfiguration>[]
  },
): FlowConfig {
  const configurations = withMandatory(stored.levels, priorityLevelObjects).filter(isUsable)
  const shares = configurations.reduce((sum, level) => sum + sharesOf(level), 0)
  const levels = new Map(
    configurations.map((level) => [level.metadata.name, levelConfig(level, seats / shares || 0, seats)]),
  )
  const flows = withMandatory(stored.schemas, flowSchemaObjects)
    .map((schema) => ({ schema, level: schema.spec?.priorityLevelConfiguration.name ?? '' }))
    .filter(({ level }) => levels.has(level))
    .sort((one, other) => compareSchemas(one.schema, other.schema))
  return { seats, flows, levels }
}

function withMandatory<T extends Named<object>>(stored: readonly T[], defaults: readonly T[]): readonly T[] {
  const names = new Set(stored.map(({ metadata }) => metadata.name))
  const missing = defaults.filter(
    ({ metadata }) => mandatoryNames.has(metadata.name) && !names.has(metadata.name),
  )
  return [...stored, ...missing]
}

function isUsable({ spec }: PriorityLevelConfiguration): boolean {
  return spec?.type === 'Exempt' || spec?.limited !== undefined
}

function sharesOf({ spec }: PriorityLevelConfiguration): number {
  return (spec?.type === 'Exempt' ? spec.exempt : spec?.limited)?.nominalConcurrencyShares ?? 0
}

function levelConfig(
  configuration: Named<PriorityLevelConfiguration>,
  seatsPerShare: number,
  seats: number,
): LevelConfig {
  const { metadata, spec } = configuration
  const isExempt = spec?.type === 'Exempt'
  const nominalSeats = Math.ceil(sharesOf(configuration) * seatsPerShare)
  const lendable = (isExempt ? spec.exempt : spec?.limited)?.lendablePercent ?? 0
  const borrowing = isExempt ? undefined : spec?.limited?.borrowingLimitPercent
  const response = spec?.limited?.limitResponse
  return {
    name: metadata.name,
    // A built-in default that has not been stored yet has no uid.
    uid: metadata.uid ?? '',
    isExempt,
    nominalSeats,
    lowerSeats: nominalSeats - Math.round((nominalSeats * lendable) / 100),
    upperSeats:
      borrowing === undefined
        ? Math.max(seats, nominalSeats)
        : nominalSeats + Math.round((nominalSeats * borrowing) / 100),
    queuing: response?.type === 'Queue' ? queuingOf(response.queuing) : undefined,
  }
}

function queuingOf(queuing: QueuingConfiguration | undefined): Queuing {
  return {
    queues: queuing?.queues ?? 64,
    handSize: queuing?.handSize ?? 8,
    queueLengthMax: queuing?.queueLengthLimit ?? 50,
  }
}

/** By precedence, then by name. */
function compareSchemas(one: Named<FlowSchema>, other: Named<FlowSchema>): number {
  const precedence = one.spec?.matchingPrecedence ?? precedenceDefault
  const otherPrecedence = other.spec?.matchingPrecedence ?? precedenceDefault
  if (precedence !== otherPrecedence) return precedence - otherPrecedence
  return one.metadata.name < other.metadata.name ? -1 : 1
}
