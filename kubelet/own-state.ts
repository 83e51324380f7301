/**
 * What a node that shares its host with other nodes has for itself: its ids, and the directories in which
 * node agents keep their positions, locks and sockets.
 *
 *     <rootDir>/host/var/log, …      the node's /var/log, /var/lib and /var/cache
 *     <rootDir>/host/run/<boot id>   its /run, which is empty after each boot
 */
import type { Crypto } from '../platform/crypto.ts'
import type { Files } from '../platform/files.ts'
import { toHex } from '../platform/hex.ts'
import { mountPointsUnder } from '../platform/mounts.ts'
import { cleanPath } from './container-path.ts'
import type { MachineFacts } from './node-host.ts'
import { powerLossesOf } from './stored-pods.ts'

export interface OwnState {
  readonly rootDir: string
  readonly bootId: string
}

/** The groups are the directory, and the first name below it. */
const statePath = /^(\/var\/(?:log|lib|cache|run)|\/run)(?:$|(\/[^/]+))/

/** `nodeId` is unique on the host. The boot id changes when the host reboots or the node loses power. */
export function ownFacts(
  { crypto, files }: { readonly crypto: Pick<Crypto, 'digest'>; readonly files: Files },
  { nodeId, rootDir }: { readonly nodeId: string; readonly rootDir: string },
  host: MachineFacts,
): MachineFacts {
  const idFrom = (source: string) => toHex(crypto.digest(`${nodeId} ${source}`)).slice(0, 32)
  const uuidFrom = (source: string) => idFrom(source).replace(/(.{8})(.{4})(.{4})(.{4})/, '$1-$2-$3-$4-')
  return {
    ...host,
    machineId: idFrom('machine'),
    systemUuid: uuidFrom('system'),
    bootId: uuidFrom(`${host.bootId} ${powerLossesOf(files, rootDir)}`),
  }
}

/**
 * Where a hostPath is. An entry that the host has, such as /run/docker.sock or /var/log/journal, remains the
 * host's with everything below it. So does a missing path, unless the caller `creates` it.
 */
export function resolveHostPath(
  files: Files,
  { rootDir, bootId }: OwnState,
  { path, creates }: { readonly path: string; readonly creates: boolean },
): string {
  const [, directory, entry] = statePath.exec(cleanPath(path)) ?? []
  // The node's root directory may itself be in /var/lib.
  if (directory === undefined || `${path}/`.startsWith(`${rootDir}/`)) return path
  const own = directory.endsWith('/run')
    ? runDirectory(files, `${rootDir}/host/run`, bootId)
    : `${rootDir}/host${directory}`
  const isOwn =
    entry === undefined || files.exists(own + entry) || (creates && !files.exists(directory + entry))
  if (!isOwn) return path
  files.makeDirectory(own)
  return own + cleanPath(path).slice(directory.length)
}

/** Deletes those of earlier boots, unless a pod has left a mount there. */
function runDirectory(files: Files, parent: string, bootId: string): string {
  for (const name of files.exists(parent) ? files.list(parent) : [])
    if (name !== bootId && mountPointsUnder(files, `${parent}/${name}`).length === 0)
      files.removeTree(parent, name)
  return `${parent}/${bootId}`
}
