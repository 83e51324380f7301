/** The program of a pod that runs one replica of the store in `replicated-store.fixture.ts`. */
import { closeSync, existsSync, fsyncSync, openSync, readFileSync, writeFileSync } from 'node:fs'
import { createServer } from 'node:http'
import { hostname } from 'node:os'
import { text } from 'node:stream/consumers'
import { defects, StoreReplica } from '../../../harness/real/application/replicated-store.fixture.ts'

const index = Number(hostname().split('-').at(-1))
const paths = { claim: '/data/log', elsewhere: '/scratch/log', defect: '/data/defect' }

function linesOf(path: string): readonly string[] {
  return existsSync(path) ? (readFileSync(path, 'utf8').match(/[\w-]+(?=\n)/g) ?? []) : []
}

/**
 * ext4 also saves the name of a new file with its fsync. The lines are padded, so that they soon fill a
 * block.
 */
function append(path: string, lines: readonly string[], isSynced: boolean): void {
  const file = openSync(path, 'a')
  try {
    writeFileSync(file, lines.map((line) => `${line.padStart(1000)}\n`).join(''))
    if (isSynced) fsyncSync(file)
  } finally {
    closeSync(file)
  }
}

const replica = new StoreReplica({
  index,
  replicaCount: Number(process.argv[2]),
  defect: () => defects.find((defect) => linesOf(paths.defect).includes(defect)),
  load: (place) => linesOf(paths[place]),
  append: (place, values, isSynced) => append(paths[place], values, isSynced),
  send: async (peer, values) => {
    const request = {
      method: 'POST',
      body: JSON.stringify([index, values]),
      signal: AbortSignal.timeout(700),
    }
    const response = await fetch(`http://db-${peer}.db.default.svc.cluster.local.:8080/merge`, request)
    if (!response.ok) throw new Error(await response.text())
    return JSON.parse(await response.text())
  },
  defer: (work) => {
    setTimeout(() => {
      void work().catch(() => {})
    }, 400)
  },
})

async function respond(path: string | undefined, body: string): Promise<unknown> {
  if (path === '/setup') return append(paths.defect, [body], true)
  if (!existsSync(paths.defect)) throw new Error('not set up')
  if (path === '/write') return replica.write(body)
  if (path === '/read') return replica.read()
  const [peer, values] = JSON.parse(body)
  return replica.merge(peer, values)
}

createServer((request, response) => {
  text(request)
    .then((body) => respond(request.url, body))
    .then(
      (result) => response.end(JSON.stringify(result ?? null)),
      (error: unknown) => response.writeHead(503).end(String(error)),
    )
}).listen(8080)
