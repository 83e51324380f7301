/** Data directories and frames of cluster level 1, as commit 6a2e18e wrote them: `testdata/level-1.json`. */
import { mkdirSync, mkdtempSync, readFileSync, rmSync, writeFileSync } from 'node:fs'
import { tmpdir } from 'node:os'
import { dirname } from 'node:path'
import { gunzipSync } from 'node:zlib'
import { createNodeClock } from '../lib/platform/node/clock.ts'
import type { BackendEntry } from './backend/backend.ts'
import { createLevelHost } from './backend/level/level-backend.ts'

interface Release {
  readonly frames: {
    readonly messages: Readonly<Record<string, string>>
    readonly commands: Readonly<Record<string, string>>
  }
  readonly picture: {
    readonly revision: number
    readonly compactRevision: number
    readonly lease: string
    readonly kvs: readonly {
      readonly key: string
      readonly value: string
      readonly create: number
      readonly mod: number
      readonly version: number
      readonly lease: string | null
    }[]
  }
  readonly files: Readonly<Record<string, string>>
}

const text = readFileSync(new URL('./testdata/level-1.json', import.meta.url), 'utf8')
/** Hex-encoded frames and the state of three members. */
export const releasedData: Release = JSON.parse(text) as Release // unsafe: checked-in test data

export const fromHex = (hex: string): Uint8Array => new Uint8Array(Buffer.from(hex, 'hex'))

/** How the member stopped: a clean shutdown or SIGKILL. */
export type ShutdownKind = 'clean' | 'killed'

/** The files of a member's data directory, by path within it. */
export function filesOf(ending: ShutdownKind, member: string): ReadonlyMap<string, Uint8Array> {
  const prefix = `${ending}/${member}/`
  const found = Object.entries(releasedData.files).filter(([path]) => path.startsWith(prefix))
  return new Map(
    found.map(([path, packed]) => [path.slice(prefix.length), gunzipSync(Buffer.from(packed, 'base64'))]),
  )
}

/** Writes a data directory to the real disk. The caller must remove it. */
export function layOut(ending: ShutdownKind, member: string): { readonly directory: string; remove(): void } {
  const directory = mkdtempSync(`${tmpdir()}/skedia-release-`)
  for (const [path, bytes] of filesOf(ending, member)) {
    mkdirSync(dirname(`${directory}/${path}`), { recursive: true })
    writeFileSync(`${directory}/${path}`, bytes)
  }
  return { directory, remove: () => rmSync(directory, { recursive: true, force: true }) }
}

/** Returns the contents and name of a member's LevelDB database. */
export async function releasedBackendOf(
  ending: ShutdownKind,
  member: string,
): Promise<{ readonly database: string; readonly entries: readonly BackendEntry[] }> {
  const { directory, remove } = layOut(ending, member)
  const host = createLevelHost({ directory, clock: createNodeClock() })
  const [database = ''] = await host.list()
  const backend = await host.open(database, { onFailure: () => {} })
  const entries: BackendEntry[] = []
  for await (const batch of backend.scan({ start: new Uint8Array(0), end: Uint8Array.of(0xff, 0xff) })) {
    entries.push(...batch)
  }
  await backend.close()
  remove()
  return { database, entries }
}
