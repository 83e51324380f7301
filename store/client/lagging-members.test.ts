import t from 'tap'
import { LaggingMembers } from './lagging-members.ts'

function follow(reports: readonly (readonly [atMs: number, own: number | undefined, other?: number])[]) {
  const lagging = new LaggingMembers()
  const member: { revision: number | undefined; slowdown: number } = { revision: 0, slowdown: 1 }
  return reports.map(([atMs, own, other]) => {
    member.revision = own
    lagging.update(member, [member, { revision: other, slowdown: 1 }], atMs)
    return lagging.has(member)
  })
}

t.test('a member lags once it has missed a known revision for a second, until it reaches it', async (t) => {
  t.same(
    follow([
      [0, 5, 6],
      [900, 5, 7],
      [1000, 5, 8],
      [1300, 8, 9],
    ]),
    [false, false, true, false],
  )
})

t.test('a member that trails closely, reports nothing, or is the last one left does not lag', async (t) => {
  t.same(
    follow([
      [0, 5, 6],
      [2000, 6, 7],
      [4000, undefined, 8],
      [6000, 6],
    ]),
    [false, false, false, false],
  )
})
