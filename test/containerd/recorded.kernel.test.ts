import { readFileSync } from 'node:fs'
import t from 'tap'
import type { PodSpec } from '../../lib/api/types.ts'
import { viewDifferencesOf, portable, type ContainerView, viewsOf } from './container-views.ts'
import type { Layers } from './generator.ts'
import { type Tree, Unpackers } from './unpackers.ts'

t.test('the recorded images unpack as they did under containerd', async (t) => {
  const unpackers = new Unpackers()
  t.teardown(() => unpackers.close())
  const lines = readFileSync('test/containerd/recorded.txt', 'utf8').trim().split('\n')
  for (const [index, line] of lines.entries()) {
    const { layers, tree }: { layers: Layers; tree: Tree } = JSON.parse(line)
    t.strictSame(await unpackers.differences(layers, tree), [], `line ${index + 1}`)
  }
})

t.test('the recorded containers see what they saw under containerd', async (t) => {
  const lines = readFileSync('test/containerd/recorded-pods.txt', 'utf8').trim().split('\n')
  const pods = lines.map((line): { spec: PodSpec; views: readonly ContainerView[] } => JSON.parse(line))
  const found = await viewsOf(
    'skedia',
    pods.map(({ spec }) => spec),
  )
  for (const [line, { views }] of pods.entries())
    for (const [at, view] of views.entries())
      t.strictSame(
        viewDifferencesOf(view, portable(found[line]?.[at] ?? [])),
        [],
        `line ${line + 1}, container c${at}`,
      )
})
