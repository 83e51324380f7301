import t from 'tap'
import type { ProcessSpec } from '../definition/cluster-file.ts'
import { memoryNotes } from './memory-estimate.ts'

function clusterOf(fakeNodes: number) {
  const processes = Array.from({ length: 12 }, () => ({}) as ProcessSpec)
  return { processes, shape: { members: 3, apiservers: 2, nodes: 1, fakeNodes } }
}

t.test('a cluster that fits in memory gets no warning', async (t) => {
  t.same(memoryNotes(clusterOf(0), 1e9), [])
  t.same(memoryNotes(clusterOf(5000), 8e9), [])
})

t.test(
  'a cluster that does not fit gets a warning with both sizes, and advice that makes it fit',
  async (t) => {
    t.match(memoryNotes(clusterOf(5000), 2e9), [/needs about 2\.7 GB .* only 2\.0 GB .*fewer --fake-nodes/])
    t.same(memoryNotes(clusterOf(2000), 2e9), [])
    t.match(memoryNotes(clusterOf(0), 3e8), [/needs about 0\.5 GB .* only 0\.3 GB .*--minimal/])
  },
)
