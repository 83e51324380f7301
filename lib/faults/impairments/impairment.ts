/**
 * An impairment is the form in which a fault is sent to the processes that apply it to themselves. It needs
 * no root, and ends with the process. Its fields are part of the control port's protocol and of `status`.
 */
import { trusted } from '../../api/meta/json.ts'
import { unreachable } from '../../platform/assert.ts'
import { processKindOf } from '../active/fault-target.ts'
import { type FaultEffect, isAppliedBy, type UntimedFault } from '../fault.ts'
import { type NetworkLink, type LinkScope, linksOf } from '../links.ts'
import { FaultRefused } from '../refusal.ts'
import type { Undo } from '../target.ts'

export type Impairment = (
  | (({ readonly kind: 'cut' } | FaultEffect<'delay'>) & { readonly links: readonly NetworkLink[] })
  | (FaultEffect<'slow-disk' | 'hung-disk' | 'clock-jump' | 'clock-drift'> & { readonly member: string })
) & {
  /** How long the impairment lasts. Default: until it is removed. */
  readonly forMs?: number | undefined
}

/** Cuts all links between the groups. Unlisted members form one more group. */
export interface NetworkPartition {
  readonly kind: 'partition'
  readonly groups: readonly (readonly string[])[]
  readonly forMs?: number | undefined
}

export type ActiveImpairment = Impairment & { readonly id: number }

export const delayMsMax = 10_000
const dayMs = 86_400_000

type Field = readonly [name: string, min: number, max: number]

/** For each kind of impairment: what its hits count, and the name of its numeric field. */
export const impairmentKinds: Readonly<Record<Impairment['kind'], readonly [hits: string, field?: Field]>> = {
  cut: ['frames lost'],
  delay: ['frames delayed', ['delayMs', 1, delayMsMax]],
  'slow-disk': ['syncs delayed', ['delayMs', 1, delayMsMax]],
  'hung-disk': ['syncs held'],
  'clock-jump': ['clock reads', ['offsetMs', -3650 * dayMs, 3650 * dayMs]],
  'clock-drift': ['clock reads', ['ratePercent', 1, 1000]],
}

/** An impairment expires this long after its fault should have ended, in case its caller was killed. */
const graceMs = 10_000

/** The impairment that has a fault's effect, if there is one. Its list of links may be empty. */
export function impairmentOf(fault: UntimedFault, scope: LinkScope): Impairment | undefined {
  if (!isAppliedBy('fault-port', fault)) return undefined
  const { target: member, durationMs } = fault
  const { members } = scope
  const links = linksOf(fault, scope).filter(isUsed)
  const forMs = durationMs === undefined ? undefined : durationMs + graceMs
  switch (fault.kind) {
    case 'isolate':
    case 'partition':
    case 'bridge':
    case 'ring':
    case 'cut':
      return { kind: 'cut', links, forMs }
    case 'delay':
    case 'slow-disk':
    case 'hung-disk':
    case 'clock-jump':
    case 'clock-drift': {
      if (!members.includes(member)) return undefined
      const peerLinks = links.filter((link) => link.every((name) => members.includes(name)))
      const given = { ...fault, member, links: peerLinks, forMs }
      return parseImpairment(given satisfies Impairment, members)
    }
    default:
      return unreachable(fault)
  }
}

/** Takes an `Impairment` or a `NetworkPartition` of `members`. @throws FaultRefused */
export function parseImpairment(
  value: unknown,
  members: readonly string[],
  others: readonly string[] = [],
): Impairment {
  const fields = new Map<string, unknown>(Object.entries(value ?? {}))
  const number = (name: string, min: number, max: number): number => {
    const found = fields.get(name)
    return typeof found === 'number' && found >= min && found <= max
      ? found
      : refuse(`${name} must be a number from ${min} to ${max}`, found)
  }
  const member = (found: unknown = fields.get('member')): string =>
    [...members, ...(fields.get('kind') === 'cut' ? others : [])].find((name) => name === found) ??
    refuse(`the store's members are ${members.join(', ') || 'not run by Skedia'}`, found)
  const lists = (name: string): readonly (readonly string[])[] =>
    listOf(name, fields.get(name)).map((list) => listOf(name, list).map((each) => member(each)))
  const forMs = fields.get('forMs') === undefined ? undefined : number('forMs', 1, dayMs)
  const kind = fields.get('kind')
  if (kind === 'partition') return { kind: 'cut', links: linksBetween(lists('groups'), members), forMs }
  const [, [, field]] =
    Object.entries(impairmentKinds).find(([name]) => name === kind) ??
    refuse(`kind must be one of partition, ${Object.keys(impairmentKinds).join(', ')}`, kind)
  const scope =
    kind === 'cut' || kind === 'delay' ? { links: lists('links').map(linkOf) } : { member: member() }
  return trusted<Impairment>({ kind, ...scope, ...(field && { [field[0]]: number(...field) }), forMs })
}

/**
 * The tier that each tier connects to. Members serve each other and the apiservers, and the apiservers serve
 * all other processes.
 */
const dialedTiers = { member: 'member', apiserver: 'member', client: 'apiserver' } as const

function tierOf(name: string): keyof typeof dialedTiers {
  // A member that runs without a supervisor can have any name.
  const kind = name === 'fake' || name === 'supervisor' ? 'client' : (processKindOf(name) ?? 'store')
  if (kind === 'store') return 'member'
  return kind === 'apiserver' ? kind : 'client'
}

function dials(from: string, to: string): boolean {
  return dialedTiers[tierOf(from)] === tierOf(to)
}

/** Whether one of the two processes dials the other. */
export function isUsed([from, to]: NetworkLink): boolean {
  return dials(from, to) || dials(to, from)
}

/** A link is impaired by the side that dials, which between two members is the sender. */
function actorOf([from, to]: NetworkLink): string {
  return dials(from, to) ? from : to
}

/** The part of an impairment that `actor` applies. */
export function shareOf(impairment: ActiveImpairment, actor: string): ActiveImpairment {
  if (!('links' in impairment)) return impairment
  return { ...impairment, links: impairment.links.filter((link) => actorOf(link) === actor) }
}

/** The processes that apply an impairment to themselves. */
export function actorsOf(impairment: Impairment): readonly string[] {
  return 'links' in impairment ? [...new Set(impairment.links.map(actorOf))] : [impairment.member]
}

export function namesIn(impairment: Impairment): readonly string[] {
  return 'links' in impairment ? [...new Set(impairment.links.flat())] : [impairment.member]
}

/** Injects an impairment into a list of active faults, which may be in another process. */
export async function impairThrough(
  list: {
    impair(impairment: Impairment): Promise<ActiveImpairment>
    clear(ids: readonly number[]): Promise<number>
  },
  impairment: Impairment,
): Promise<Undo | undefined> {
  if (namesIn(impairment).length === 0) return undefined
  const { id } = await list.impair(impairment)
  return async () => describeHits(impairment, await list.clear([id]))
}

export function describeHits({ kind }: Impairment, hits: number): string | undefined {
  return hits > 0 ? `${hits} ${impairmentKinds[kind][0]}` : undefined
}

export function describeImpairment(impairment: Impairment): string {
  const whose =
    'links' in impairment ? impairment.links.map((link) => link.join('→')).join(' ') : impairment.member
  switch (impairment.kind) {
    case 'cut':
      return `links are cut: ${whose}`
    case 'delay':
      return `links are ${impairment.delayMs} ms slower: ${whose}`
    case 'slow-disk':
      return `the disk of ${whose} is ${impairment.delayMs} ms slower`
    case 'hung-disk':
      return `the disk of ${whose} hangs`
    case 'clock-jump':
      return `the clock of ${whose} is off by ${impairment.offsetMs} ms`
    case 'clock-drift':
      return `the clock of ${whose} runs at ${impairment.ratePercent} %`
  }
}

function listOf(name: string, value: unknown): readonly unknown[] {
  return Array.isArray(value) && value.length > 0
    ? value
    : refuse(`${name} must be lists of members' names`, value)
}

function linkOf(names: readonly string[]): NetworkLink {
  const [from, to] = names
  if (names.length !== 2 || !from || !to || from === to) refuse('a link is two different members', names)
  return isUsed([from, to]) ? [from, to] : refuse('these processes have no link', names)
}

function linksBetween(
  groups: readonly (readonly string[])[],
  members: readonly string[],
): readonly NetworkLink[] {
  if (new Set(groups.flat()).size < groups.flat().length) refuse('a member can be in one group only', groups)
  const groupOf = (member: string): number => groups.findIndex((group) => group.includes(member))
  const links = members.flatMap((from) =>
    members.filter((to) => groupOf(from) !== groupOf(to)).map((to): NetworkLink => [from, to]),
  )
  return links.length > 0 ? links : refuse('a partition needs members on two sides', groups)
}

function refuse(rule: string, found: unknown): never {
  throw new FaultRefused(
    'E_USAGE',
    `cannot impair the store: ${rule}`,
    `got ${JSON.stringify(found)?.slice(0, 200) ?? 'nothing'}`,
  )
}
