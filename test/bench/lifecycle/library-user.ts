/** A new process that uses the package as a test does, and prints its times since the process began. */
const entry = new URL('../../../bundle/cached-index.js', import.meta.url).href
const { startCluster } = await import(entry)
const cluster = await startCluster({ isolation: 'inproc', members: 1 })
const library = performance.now()
const clean = await cluster.snapshot()
const names = Array.from({ length: 100 }, (_, index) => `object-${index}`)
await Promise.all(
  names.map((name) => cluster.apply({ apiVersion: 'v1', kind: 'ConfigMap', metadata: { name } })),
)
const startMs = performance.now()
await cluster.reset(clean)
process.stdout.write(JSON.stringify({ library, reset: performance.now() - startMs }))
await cluster.close()
