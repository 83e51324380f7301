/**
 * `record` writes what containerd makes of generated images and containers, and `bench` times both unpackers.
 */
import { randomBytes } from 'node:crypto'
import { writeFileSync } from 'node:fs'
import { monitorEventLoopDelay } from 'node:perf_hooks'
import { gzipSync } from 'node:zlib'
import * as fc from 'fast-check'
import { podSpecs } from './container-generator.ts'
import { portable, viewsOf } from './container-views.ts'
import { arbitraryLayers, regressions } from './generator.ts'
import { archiveOf, type TarEntry } from './layer-archive.ts'
import { Unpackers } from './unpackers.ts'

async function record(unpackers: Unpackers): Promise<void> {
  const lines: string[] = []
  for (const one of [...regressions, ...(await fc.sample(arbitraryLayers, { seed: 1, numRuns: 32 }))])
    lines.push(JSON.stringify({ layers: one, tree: await unpackers.treeOfContainerd(one) }))
  writeFileSync('test/containerd/recorded.txt', `${lines.join('\n')}\n`)
  const specs = await fc.sample(podSpecs, { seed: 1, numRuns: 3 })
  const views = await viewsOf('containerd', specs)
  const pods = specs.map((spec, at) => `${JSON.stringify({ spec, views: views[at]?.map(portable) })}\n`)
  writeFileSync('test/containerd/recorded-pods.txt', pods.join(''))
}

async function bench(unpackers: Unpackers): Promise<void> {
  const packages = Array.from(
    { length: 50_000 },
    (_, at): TarEntry => ({
      type: 'directory',
      name: at % 100 === 0 ? `${at / 100}` : `${Math.floor(at / 100)}/${at}`,
    }),
  )
  const files = Array.from(
    { length: 50 },
    (_, at): TarEntry => ({ type: 'file', name: `${at}`, sizeBytes: 1e7 }),
  )
  // This content compresses to about half its size, as programs do.
  const content = Buffer.from(randomBytes(1 << 19).toString('hex'))
  for (const [title, entries] of [
    ['50,000 directories', packages],
    ['500 MB', files],
  ] as const) {
    unpackers.write([archiveOf(entries, content)], (archive) => gzipSync(archive, { level: 1 }))
    const delay = monitorEventLoopDelay()
    delay.enable()
    const ours = await secondsOf(() => unpackers.loadIntoSkedia())
    delay.disable()
    const theirs = await secondsOf(() => unpackers.loadIntoContainerd())
    const times = `Skedia ${ours.toFixed(1)} s, containerd ${theirs.toFixed(1)} s, ratio ${(ours / theirs).toFixed(2)}`
    process.stdout.write(`${title}: ${times}, event loop held for ${Math.round(delay.max / 1e6)} ms\n`)
  }
}

async function secondsOf(work: () => Promise<unknown>): Promise<number> {
  const startMs = performance.now()
  await work()
  return (performance.now() - startMs) / 1000
}

const command = new Map([
  ['record', record],
  ['bench', bench],
]).get(process.argv[2] ?? '')
if (command === undefined) throw new Error('usage: main.js record|bench')
const unpackers = new Unpackers()
try {
  await unpackers.startContainerd()
  await command(unpackers)
} finally {
  await unpackers.close()
}
