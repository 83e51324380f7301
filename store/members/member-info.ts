/**
 * The members as others are told of them: the replicated record, and what Raft's membership makes of each.
 */
import type { ConfState } from '../../raft/types.ts'
import { parseFlag, parseList } from '../parse.ts'
import { type MemberRecord, memberCells, parseMemberRecord } from './actions.ts'

export interface MemberInfo extends MemberRecord {
  /** Receives everything, votes for nothing. */
  readonly isLearner: boolean
}

/** What a change of members comes to. */
export interface MembershipChange {
  /** The member that was added, changed or promoted; undefined for one that was removed. */
  readonly member: MemberInfo | undefined
  /** Every member from here on, by id. */
  readonly members: readonly MemberInfo[]
}

export function isLearner(confState: ConfState | undefined, id: string): boolean {
  const isMeant = (other: string) => other === id
  return (confState?.learners.some(isMeant) || confState?.learnersNext.some(isMeant)) ?? false
}

export function infoCells(info: MemberInfo): readonly unknown[] {
  return [...memberCells(info), info.isLearner]
}

/** @throws Refusal */
export function parseInfo(value: unknown): MemberInfo {
  return { ...parseMemberRecord(value), isLearner: parseFlag(parseList(value, 'member')[4]) }
}
