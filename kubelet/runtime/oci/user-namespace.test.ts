import t from 'tap'
import { allocateHostId, idsPerPod } from './user-namespace.ts'

void t.test("pods get disjoint ranges from the kubelet's subordinate IDs, until none is left", async (t) => {
  const subuid = `jane:100000:65536\nkubelet:${4 * idsPerPod}:${3 * idsPerPod}\n`
  const used: number[] = []
  for (const id of ['a', 'd', 'g']) used.push(allocateHostId(subuid, id, used))
  t.same(
    used.map((id) => id / idsPerPod).sort((a, b) => a - b),
    [4, 5, 6],
  )
  t.throws(() => allocateHostId(subuid, 'b', used), /all 3 ID ranges .* are in use/)
})

void t.test("a range never includes the host's own users", async (t) => {
  t.ok(allocateHostId('jane:100000:65536\n', 'a', []) >= 2 ** 30)
  t.throws(() => allocateHostId('kubelet:0:655360\n', 'a', []), /must start at 65536/)
})
