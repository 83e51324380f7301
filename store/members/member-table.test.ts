import t from 'tap'
import { decodeFrame, encodeFrame } from '../machine/command.ts'
import type { MemberAction, MemberRecord } from './actions.ts'
import { MemberTable } from './member-table.ts'
import { membersCells, parseMemberTable } from './members-codec.ts'
import { decodeResponse, decodeRequest, encodeResponse, encodeRequest } from './requests.ts'

function record(id: string, name = ''): MemberRecord {
  return { id, name, peerUrls: [`http://${id}:1`], clientUrls: name === '' ? [] : [`http://${id}:2`] }
}

function tableOf(...actions: readonly MemberAction[]): MemberTable {
  const table = new MemberTable()
  for (const action of actions) table.apply(action)
  return table
}

const setup: MemberAction = { type: 'initial', members: [record('1'), record('2'), record('3')] }
const add = (id: string, replaces?: string): MemberAction => ({ type: 'add', member: record(id), replaces })

void t.test('the initial list does not overwrite existing or removed members', async (t) => {
  const named: MemberAction = { type: 'attributes', member: record('1', 'one') }
  const table = tableOf(setup, named, { type: 'remove', id: '2' }, setup)
  t.same(
    table.list().map(({ id, name }) => [id, name]),
    [
      ['1', 'one'],
      ['3', ''],
    ],
  )
  t.throws(() => table.apply({ type: 'attributes', member: record('2', 'two') }), {
    code: 'member-not-found',
  })
})

void t.test('publishing attributes sets the name and client URLs but not the peer URLs', async (t) => {
  const table = tableOf(setup, { type: 'peer-urls', id: '1', peerUrls: ['http://new:1'] })
  table.apply({ type: 'attributes', member: record('1', 'one') })
  t.match(table.get('1'), { name: 'one', peerUrls: ['http://new:1'], clientUrls: ['http://1:2'] })
  t.throws(() => table.apply({ type: 'peer-urls', id: '1', peerUrls: ['http://2:1'] }), {
    code: 'peer-url-exists',
  })
  t.throws(() => table.apply({ type: 'peer-urls', id: '9', peerUrls: ['http://9:1'] }), {
    code: 'member-not-found',
  })
})

void t.test('a replacement ends with the swap or when either member is removed', async (t) => {
  const table = tableOf(setup, add('4', '1'))
  t.same(table.replacement, { remove: '1', add: '4' })
  t.equal(tableOf(setup, add('4', '1'), { type: 'remove', id: '4' }).replacement, undefined)
  t.equal(tableOf(setup, add('4', '1'), { type: 'remove', id: '1' }).replacement, undefined)
  t.match(tableOf(setup, add('4', '1'), { type: 'remove', id: '2' }).replacement, { add: '4' })
  table.apply({ type: 'swap', add: '4', remove: '1' })
  t.same([table.replacement, table.isRemoved('1'), table.get('1')], [undefined, true, undefined])
})

void t.test('the cached peer and client endpoint lists change only with the table', async (t) => {
  const table = tableOf(setup, { type: 'attributes', member: record('1', 'one') })
  const peerDirectory = table.peerDirectory()
  const memberEndpoints = table.clientEndpoints()
  t.equal(table.peerDirectory(), peerDirectory)
  t.same(memberEndpoints, [{ id: '1', host: '1', port: 2 }])
  table.apply({ type: 'remove', id: '1' })
  t.not(table.peerDirectory(), peerDirectory)
  t.same([[...table.peerDirectory().removed], table.clientEndpoints()], [['1'], []])
})

void t.test('the table, actions, requests and responses round-trip through their encodings', async (t) => {
  const actions: readonly MemberAction[] = [
    setup,
    { type: 'attributes', member: record('1', 'one') },
    add('4', '1'),
    add('5'),
    { type: 'peer-urls', id: '5', peerUrls: ['http://x:1', 'http://y:1'] },
    { type: 'promote', id: '5' },
    { type: 'remove', id: '2' },
  ]
  for (const action of actions) {
    const frame = encodeFrame({ leaseClockMs: 1, commands: [{ kind: 'member', action }] })
    t.same(decodeFrame(frame).commands, [{ kind: 'member', action }])
  }
  const contents = tableOf(...actions).contents()
  t.same(parseMemberTable(membersCells(contents)), contents)
  t.same(parseMemberTable(undefined), { records: [], removed: [], replacement: undefined })
  const request = { type: 'replace' as const, remove: '1', peerUrls: ['http://x:1'] }
  t.same(decodeRequest(encodeRequest(request)), request)
  const members = [{ ...record('1', 'one'), isLearner: true }]
  t.same(decodeResponse(encodeResponse({ member: members[0], members })), { member: members[0], members })
  t.equal(decodeResponse(encodeResponse('not-leader')), 'not-leader')
})
