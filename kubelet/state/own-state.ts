/**
 * What a node that shares its host with other nodes has for itself: its ids, and the directories in which
 * node agents keep their positions, locks and sockets.
 *
 *     <rootDir>/host/var/log, …      the node's /var/log, /var/lib and /var/cache
 *     <rootDir>/host/run/<boot id>   its /run, which is empty after each boot
 *     <rootDir>/host/shared/…        an empty directory for each entry that has been resolved to the host's
 */
import type { Crypto } from '../../lib/platform/crypto.ts'
import type { Files } from '../../lib/platform/files.ts'
import { toHex } from '../../lib/platform/encoding/hex.ts'
import { mountPointsUnder } from '../../lib/platform/host/mounts.ts'
import { cleanPath } from '../containers/container-path.ts'
import type { MachineFacts } from '../host/node-host.ts'
import { powerLossesOf } from './stored-pods.ts'

export interface OwnState {
  readonly rootDir: string
  readonly bootId: string
}

/**
 * Matches a path in a per-node directory. The first group is that directory, and the second is the first path
 * component below it.
 */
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
 * Maps a hostPath to the node's own directory. An entry that the host already has, such as /run/docker.sock
 * or /var/log/journal, is not mapped, and neither is anything below it. A path that does not exist is mapped
 * only if the caller `creates` it.
 */
export function resolveHostPath(
  files: Files,
  { rootDir, bootId }: OwnState,
  { path, creates }: { readonly path: string; readonly creates: boolean },
): string {
  const [, directory, entry] = statePath.exec(cleanPath(path)) ?? []
  // The node's root directory may itself be in /var/lib.
  if (directory === undefined || `${path}/`.startsWith(`${rootDir}/`)) return path
  const isRun = directory.endsWith('/run')
  const own = isRun ? runDirectory(files, `${rootDir}/host/run`, bootId) : `${rootDir}/host${directory}`
  const ownPath = own + cleanPath(path).slice(directory.length)
  if (entry !== undefined) {
    // The marker records that the entry belongs to the host. Without it, the mount point that is created for
    // the entry would later be mistaken for the node's own entry.
    const marker = `${rootDir}/host/shared${isRun ? '/run' : directory}${entry}`
    const hasOwn = files.exists(own + entry)
    if (files.exists(marker) || (!hasOwn && files.exists(directory + entry))) {
      files.makeDirectory(marker)
      addMountPoint(files, path, ownPath)
      return path
    }
    if (!hasOwn && !creates) return path
  }
  files.makeDirectory(own)
  return ownPath
}

/**
 * Creates a mount point in advance. A pod may mount /var/log/journal inside a read-only /var/log, where the
 * runtime cannot create one.
 */
function addMountPoint(files: Files, source: string, target: string): void {
  if (!files.exists(source) || files.exists(target)) return
  if (files.exists(`${source}/.`)) return files.makeDirectory(target)
  files.makeDirectory(target.slice(0, target.lastIndexOf('/')))
  files.write(target, '')
}

/** Returns the /run of this boot. Deletes those of earlier boots, unless a pod has left a mount there. */
function runDirectory(files: Files, parent: string, bootId: string): string {
  for (const name of files.exists(parent) ? files.list(parent) : [])
    if (name !== bootId && mountPointsUnder(files, `${parent}/${name}`).length === 0)
      files.removeTree(parent, name)
  return `${parent}/${bootId}`
}
