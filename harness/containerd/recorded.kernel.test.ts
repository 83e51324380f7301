import { readFileSync } from 'node:fs'
import t from 'tap'
import type { Layers } from './generator.ts'
import { type Tree, Unpackers } from './unpackers.ts'

t.test('the recorded images unpack as they did under containerd', async (t) => {
  const unpackers = new Unpackers()
  t.teardown(() => unpackers.close())
  const lines = readFileSync('harness/containerd/recorded.txt', 'utf8').trim().split('\n')
  for (const [index, line] of lines.entries()) {
    const { layers, tree }: { layers: Layers; tree: Tree } = JSON.parse(line)
    t.strictSame(await unpackers.differences(layers, tree), [], `line ${index + 1}`)
  }
})
