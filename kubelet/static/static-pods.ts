/**
 * Runs the pods in a manifest directory, independently of the apiserver.
 *
 * When a file changes, the old pod is fully cleaned up before the new one starts, because both may use the
 * same host port. A file that becomes unreadable or invalid keeps its last valid pod.
 * Source: kubelet `config/file.go`.
 */
import { keyOf } from '../../lib/client/index.ts'
import { messageOf } from '../../lib/platform/assert.ts'
import type { PodManager } from '../pods/pod-manager.ts'
import type { KubeletPod } from '../pods/pod.ts'
import type { WorkerContext } from '../pods/worker-context.ts'
import { manifestPathOf } from './local-pod.ts'

const manifestBytesMax = 10 * 1024 * 1024

interface Manifest {
  /** The file's content when it was last parsed. */
  readonly text?: string
  /** The last valid pod. */
  readonly pod?: KubeletPod | undefined
  /** The last problem that was logged. */
  readonly problem?: string
}

export class StaticPods {
  readonly #context: WorkerContext
  readonly #manager: PodManager
  readonly #path: string
  /** By path. */
  #manifests = new Map<string, Manifest>()
  /** The pods passed to the manager, by namespace and name. An entry remains until its pod is cleaned up. */
  readonly #active = new Map<string, { readonly pod: KubeletPod; readonly isEnding: boolean }>()

  /** `path` is a directory or a file. The manager must already have adopted existing pods. */
  constructor(context: WorkerContext, manager: PodManager, path: string) {
    this.#context = context
    this.#manager = manager
    this.#path = path
    for (const pod of manager.pods) {
      const file = manifestPathOf(pod)
      if (file === undefined) continue
      this.#manifests.set(file, { pod })
      this.#active.set(keyOf(pod), { pod, isEnding: false })
    }
  }

  /**
   * Reconciles the static pods with the manifests, and returns the current ones.
   * @throws FilesError
   */
  async sync(): Promise<readonly KubeletPod[]> {
    const wanted = await this.#read()
    for (const [key, { pod, isEnding }] of this.#active) {
      if (!isEnding && wanted.get(key)?.metadata.uid === pod.metadata.uid) continue
      this.#manager.delete(pod)
      if (this.#manager.has(pod.metadata.uid)) this.#active.set(key, { pod, isEnding: true })
      else this.#active.delete(key)
    }
    for (const [key, pod] of wanted) {
      if (this.#active.has(key)) continue
      this.#active.set(key, { pod, isEnding: false })
      this.#manager.set(pod)
    }
    return Array.from(this.#active.values(), ({ pod }) => pod)
  }

  /** Returns the pods by namespace and name. Of duplicates, the alphabetically first file wins. */
  async #read(): Promise<ReadonlyMap<string, KubeletPod>> {
    const manifests = new Map<string, Manifest>()
    const wanted = new Map<string, KubeletPod>()
    for (const path of this.#paths()) {
      let manifest = await this.#readFile(path)
      const { pod } = manifest
      if (pod !== undefined && wanted.has(keyOf(pod)))
        manifest = this.#reportProblem(path, manifest, `pod ${keyOf(pod)} is already defined in another file`)
      else if (pod !== undefined) wanted.set(keyOf(pod), pod)
      manifests.set(path, manifest)
    }
    this.#manifests = manifests
    return wanted
  }

  #paths(): readonly string[] {
    const { files } = this.#context.platform
    const type = files.stat(this.#path)?.type
    if (type === undefined) return []
    if (type === 'file') return [this.#path]
    return files
      .list(this.#path)
      .filter((name) => !name.startsWith('.'))
      .map((name) => `${this.#path}/${name}`)
      .filter((path) => ['file', 'symlink'].includes(files.stat(path)?.type ?? ''))
  }

  async #readFile(path: string): Promise<Manifest> {
    const { files, crypto, log } = this.#context.platform
    let manifest = this.#manifests.get(path) ?? {}
    try {
      if ((files.stat(path)?.sizeBytes ?? 0) > manifestBytesMax)
        throw new Error(`it has more than ${manifestBytesMax} bytes`)
      const text = files.readText(path)
      if (text === manifest.text) return manifest
      manifest = { ...manifest, text }
      // Most nodes have no manifest, and need neither the YAML parser nor the API's schema.
      const { parseStaticPod: parseManifest } = await import('./manifest.ts')
      const { pod, warnings } = parseManifest(
        crypto,
        text,
        { path, nodeName: this.#context.config.nodeName },
        this.#context.features,
      )
      for (const warning of warnings) log.warn('ignoring part of a static pod manifest', { path, warning })
      return { text, pod }
    } catch (error) {
      return this.#reportProblem(path, manifest, messageOf(error))
    }
  }

  #reportProblem(path: string, manifest: Manifest, problem: string): Manifest {
    if (problem !== manifest.problem)
      this.#context.platform.log.error('ignoring an invalid static pod manifest', { path, problem })
    return { ...manifest, problem }
  }
}
