import { readFileSync } from 'node:fs'
import t from 'tap'
import { recordProfile } from './recorder.ts'
import { SourceNames } from './source-names.ts'

const { signal } = new AbortController()

t.test('a heap profile names the function that allocates', async (t) => {
  const timer = setInterval(function allocateArrays() {
    return Array.from({ length: 500_000 })
  }, 1)
  t.teardown(() => clearInterval(timer))
  t.match(
    JSON.stringify(await recordProfile({ tool: 'heapprofiler', durationMs: 100 }, signal)),
    'allocateArrays',
  )
})

t.test('one recording runs at a time, and aborting it frees the profiler', async (t) => {
  const client = new AbortController()
  const first = recordProfile({ tool: 'flame', durationMs: 60_000 }, client.signal)
  await t.rejects(recordProfile({ tool: 'doctor', durationMs: 1 }, signal), /another profile/)
  client.abort()
  await t.rejects(first, { name: 'AbortError' })
  t.match(await recordProfile({ tool: 'doctor', durationMs: 50 }, signal), {
    profile: { samples: [{ cpu: Number }] },
  })
})

t.test('invalid requests are rejected', async (t) => {
  for (const request of [null, { tool: 'x', durationMs: 1 }, { tool: 'flame', durationMs: 1e9 }])
    await t.rejects(recordProfile(request, signal), /expected a tool/)
})

t.test('a frame is named after its TypeScript file and line', async (t) => {
  const url = new URL('./recorder.js', import.meta.url)
  const lineIn = (file: URL | string) =>
    readFileSync(file, 'utf8')
      .split('\n')
      .findIndex((line) => line.startsWith('function parseRequest'))
  const frame = { functionName: '', scriptId: '', url: url.href, lineNumber: lineIn(url), columnNumber: 21 }
  const source = 'lib/platform/node/profiling/recorder.ts'
  t.has(new SourceNames().of(frame), { url: `/skedia/${source}`, lineNumber: lineIn(source) })
})
