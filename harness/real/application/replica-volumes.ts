/**
 * Finds out which volumes an application's pods write to, and syncs their disks. It reads the nodes' files in
 * the directory of a cluster that has `volumeType: 'disk'`.
 */
import { readStoredVolumes, syncVolumeDisks } from '../../../kubelet/volumes/volume-disks.ts'
import type { Pod } from '../../../lib/api/types.ts'
import { type Files, FilesError } from '../../../lib/platform/files.ts'
import { createNodePlatform } from '../../../lib/platform/node/platform.ts'
import type { VolumeUse } from '../../checkers/application-record.ts'
import { podTarget } from './pod-observer.ts'

export class ReplicaVolumes {
  readonly #host = createNodePlatform({ component: 'library', logLevel: 'silent' })
  readonly #sinceWallMs = this.#host.clock.wallMs()
  readonly #nodesDir: string

  constructor(nodesDir: string) {
    this.#nodesDir = nodesDir
  }

  /** Syncs the disks of all claims. @throws ProcessError */
  async sync(): Promise<void> {
    for (const node of this.#host.files.list(this.#nodesDir))
      await syncVolumeDisks(this.#host, `${this.#nodesDir}/${node}`)
  }

  /**
   * The volumes in which the pod can keep data, and whether it has written to each since this
   * `ReplicaVolumes` was constructed. A volume that is neither a disk nor an emptyDir is not examined, and
   * counts as written.
   */
  usesOf({ metadata, spec }: Pod): readonly VolumeUse[] {
    const { files } = this.#host
    const rootDir = `${this.#nodesDir}/${spec?.nodeName}`
    const stored = readStoredVolumes(this.#host, rootDir, metadata.uid)
    const mounts = spec?.containers.flatMap(({ volumeMounts = [] }) => volumeMounts) ?? []
    return (spec?.volumes ?? [])
      .filter(({ name }) => mounts.some((mount) => mount.name === name && !mount.readOnly))
      .filter(
        (one) =>
          one.persistentVolumeClaim ??
          one.ephemeral ??
          one.hostPath ??
          (one.emptyDir && !one.emptyDir.medium),
      )
      .map(({ name, emptyDir, persistentVolumeClaim }) => {
        const claim = persistentVolumeClaim?.claimName ?? `${metadata.name}-${name}`
        const disk = stored.find((one) => one.name.endsWith(`_${claim}`))?.disk
        const path = emptyDir ? `${rootDir}/pods/${metadata.uid}/volumes/${name}` : disk?.path
        const isWritten = path === undefined || hasChanged(files, path, this.#sinceWallMs)
        return { replica: podTarget(metadata), name, isDisk: disk !== undefined, isWritten }
      })
  }
}

/** Whether the file, or anything in the directory, was modified at `sinceWallMs` or later. */
function hasChanged(files: Files, path: string, sinceWallMs: number): boolean {
  try {
    const stat = files.stat(path)
    if (stat === undefined || stat.modifiedMs >= sinceWallMs) return stat !== undefined
    return (
      stat.type === 'directory' &&
      files.list(path).some((name) => hasChanged(files, `${path}/${name}`, sinceWallMs))
    )
  } catch (error) {
    // The application has just removed the directory, or its disk has lost power. Assume a change.
    if (error instanceof FilesError) return true
    throw error
  }
}
