/**
 * Opens three data directories of release 0.1.0: one killed within 250 ms of starting, one whose third member
 * never started, and one that is compacted and has a lease, users and auth.
 */
import { execFileSync } from 'node:child_process'
import { mkdtempSync, rmSync } from 'node:fs'
import { tmpdir } from 'node:os'
import t from 'tap'
import { sleep } from '../../lib/platform/clock.ts'
import { createNodePlatform } from '../../lib/platform/node/platform.ts'

t.setTimeout(120_000)

const platform = createNodePlatform({ component: 'e2e', logLevel: 'silent' })
const base64 = (text: string) => Buffer.from(text).toString('base64')

/** The members by name, with the ports recorded in their directories. */
const directories = {
  first: { members: { m1: [21_379, 21_380] }, initial: 'm1=http://127.0.0.1:21380', keys: 40 },
  third: {
    members: { m1: [21_379, 21_380], m2: [21_381, 21_382] },
    initial: 'm1=http://127.0.0.1:21380,m2=http://127.0.0.1:21382,m3=http://127.0.0.1:21384',
    keys: 41,
  },
  compacted: { members: { m1: [21_389, 21_390] }, initial: 'm1=http://127.0.0.1:21390', keys: 41 },
} as const

async function call(port: number, path: string, body: object, token = ''): Promise<Record<string, unknown>> {
  const headers: Record<string, string> = token === '' ? {} : { authorization: token }
  const response = await fetch(`http://127.0.0.1:${port}/v3/${path}`, {
    method: 'POST',
    headers,
    body: JSON.stringify(body),
  })
  const reply: Record<string, unknown> = JSON.parse(await response.text())
  return reply
}

/** Polls until the member returns its key count. */
async function countKeys(port: number, login: boolean): Promise<number> {
  for (let tries = 0; tries < 600; tries += 1) {
    try {
      const { token = '' } = login
        ? await call(port, 'auth/authenticate', { name: 'root', password: 'root' })
        : {}
      const range = { key: base64('\0'), range_end: base64('\0'), count_only: true }
      const { count } = await call(port, 'kv/range', range, String(token))
      if (count !== undefined) return Number(count)
    } catch {
      // Not listening yet.
    }
    await sleep(platform.clock, 50)
  }
  throw new Error(`the store on port ${port} did not answer`)
}

for (const [name, { members, initial, keys }] of Object.entries(directories)) {
  void t.test(`all data in "${name}" is readable`, async (t) => {
    const directory = mkdtempSync(`${tmpdir()}/skedia-store-upgrade-`)
    t.teardown(() => rmSync(directory, { recursive: true, force: true }))
    execFileSync('tar', ['-xzf', `test/e2e/upgrade/store-${name}.tar.gz`, '-C', directory])
    const started = await Promise.all(
      Object.entries(members).map(([member, [client, peer]]) =>
        platform.processes.spawn({
          command: process.execPath,
          args: [
            ...['bin/skedia.js', 'store', '--name', member, '--data-dir', `${directory}/${name}/${member}`],
            ...['--listen-client-urls', `http://127.0.0.1:${client}`],
            ...['--advertise-client-urls', `http://127.0.0.1:${client}`],
            ...['--listen-peer-urls', `http://127.0.0.1:${peer}`],
            ...['--initial-advertise-peer-urls', `http://127.0.0.1:${peer}`, '--initial-cluster', initial],
          ],
        }),
      ),
    )
    try {
      for (const [port] of Object.values(members)) t.equal(await countKeys(port, name === 'compacted'), keys)
    } finally {
      for (const process of started) process.kill('SIGTERM')
      await Promise.all(started.map((process) => process.exited))
    }
  })
}
