/**
 * The protocol with which leaders, standbys and apiservers fence a leader's writes. It consists of an
 * annotation on the Lease, a prefix of the leader's request paths, and a response header. See
 * docs/decisions/fenced-leaders.md.
 */
import { isObject } from '../meta/json.ts'
import type { Lease } from '../types.ts'

const termAnnotation = 'leader.skedia.dev/term'

/**
 * Set on responses about Leases and to fenced requests. It is `all` if every running apiserver can fence, and
 * otherwise `self`.
 */
export const fencingHeader = 'skedia-fencing'

/** One period in which a process holds a Lease. */
export interface TermId {
  readonly namespace: string
  readonly leaseName: string
  /** Never used twice. */
  readonly id: string
}

/** The annotation that the holder of a Lease writes with each renewal. */
export interface TermRecord {
  readonly id: string
  /**
   * The time after which the next renewal is overdue. By setting it, the holder promises that all of its
   * writes are fenced, so that a standby may replace it at any time.
   */
  readonly renewsWithinMs?: number | undefined
  /**
   * The holder has replaced its predecessor early, and the predecessor's lease duration has not passed yet.
   */
  readonly isOverlapping?: boolean | undefined
  /** Added by an apiserver when the holder's connection has closed. */
  readonly isDisconnected?: boolean | undefined
  /** The holder's recent renewals were punctual, and it renews at once when it is asked to. */
  readonly isPrompt?: boolean | undefined
  /** Added by an apiserver to ask a prompt holder for a renewal, because a machine may have been lost. */
  readonly isAsked?: boolean | undefined
}

export function withTermRecord<L extends Lease>(lease: L, record: TermRecord): L {
  const { holderIdentity, renewTime } = lease.spec ?? {}
  const text = JSON.stringify({ ...record, holderIdentity, renewTime })
  const annotations = { ...lease.metadata.annotations, [termAnnotation]: text }
  return { ...lease, metadata: { ...lease.metadata, annotations } }
}

export function withoutTermRecord<L extends Lease>(lease: L): L {
  const { [termAnnotation]: _record, ...others } = lease.metadata.annotations ?? {}
  const annotations = Object.keys(others).length > 0 ? others : undefined
  return { ...lease, metadata: { ...lease.metadata, annotations } }
}

/**
 * Returns the term record of a Lease, but only if it was written with the current renewal. Other programs
 * preserve annotations that they do not know, so an older record may belong to a previous holder.
 */
export function termRecordOf(lease: Lease | undefined): TermRecord | undefined {
  const record = parse(lease?.metadata.annotations?.[termAnnotation])
  if (!isObject(record) || typeof record.id !== 'string') return undefined
  const { holderIdentity, renewTime } = lease?.spec ?? {}
  if (record.holderIdentity !== holderIdentity || record.renewTime !== renewTime) return undefined
  return {
    id: record.id,
    renewsWithinMs: typeof record.renewsWithinMs === 'number' ? record.renewsWithinMs : undefined,
    isOverlapping: record.isOverlapping === true,
    isDisconnected: record.isDisconnected === true,
    isPrompt: record.isPrompt === true,
    isAsked: record.isAsked === true,
  }
}

function parse(text = 'null'): unknown {
  try {
    return JSON.parse(text)
  } catch {
    return undefined // edited by hand
  }
}

/**
 * Returns the path of a fenced request. The term is in the path, because an apiserver that cannot fence
 * refuses an unknown path, whereas it would ignore a header.
 */
export function fencedPath({ namespace, leaseName, id }: TermId, path: string): string {
  return `/fenced/${namespace}/${leaseName}/${id}${path}`
}

/** The inverse of `fencedPath`. Undefined for any other path. */
export function parseFencedPath(text: string): { readonly term: TermId; readonly path: string } | undefined {
  const [, namespace, leaseName, id, path] =
    /^\/fenced\/([\w.-]+)\/([\w.-]+)\/([\w.-]+)(\/.*)$/.exec(text) ?? []
  return namespace && leaseName && id && path ? { term: { namespace, leaseName, id }, path } : undefined
}
