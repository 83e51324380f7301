/** Members as reported to clients: the replicated record plus the role from Raft's configuration. */
import type { ConfState } from '../../raft/types.ts'
import { parseFlag, parseList } from '../parse.ts'
import { type MemberRecord, memberCells, parseMemberRecord } from './actions.ts'

export interface MemberInfo extends MemberRecord {
  /** A learner replicates the log but does not vote. */
  readonly isLearner: boolean
}

/** The result of a membership change. */
export interface MembershipChange {
  /** The added, updated or promoted member; undefined after a removal. */
  readonly member: MemberInfo | undefined
  /** All members after the change, sorted by id. */
  readonly members: readonly MemberInfo[]
}

export function isLearner(confState: ConfState | undefined, id: string): boolean {
  const isThisMember = (other: string) => other === id
  return (confState?.learners.some(isThisMember) || confState?.learnersNext.some(isThisMember)) ?? false
}

export function infoCells(info: MemberInfo): readonly unknown[] {
  return [...memberCells(info), info.isLearner]
}

/** @throws Refusal */
export function parseInfo(value: unknown): MemberInfo {
  return { ...parseMemberRecord(value), isLearner: parseFlag(parseList(value, 'member')[4]) }
}
