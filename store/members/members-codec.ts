/** The members in the metadata: [[record, …], [removed id, …], [replaced, replacing] | nil]. */
import { parseList, parseText } from '../parse.ts'
import { memberCells, parseMemberRecord } from './actions.ts'
import type { MemberContents } from './member-table.ts'

export function membersCells({ records, removed, replacement }: MemberContents): readonly unknown[] {
  return [records.map(memberCells), removed, replacement ? [replacement.remove, replacement.add] : null]
}

/** The cell is absent from metadata that predates the member table. @throws Refusal */
export function parseMemberTable(value: unknown): MemberContents {
  if (value === undefined || value === null) return { records: [], removed: [], replacement: undefined }
  const cells = parseList(value, 'members')
  const pair = cells[2] === null ? undefined : parseList(cells[2], 'replacement')
  return {
    records: parseList(cells[0], 'member records').map(parseMemberRecord),
    removed: parseList(cells[1], 'removed members').map((id) => parseText(id, 'member id')),
    replacement: pair && {
      remove: parseText(pair[0], 'replaced member'),
      add: parseText(pair[1], 'replacing member'),
    },
  }
}
