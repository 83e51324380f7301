/** Unpacks an image with Skedia and with a private containerd, and lists what a container would see. */
import { mkdtempSync } from 'node:fs'
import { type Image, loadImages } from '../../kubelet/images/index.ts'
import { machineArchitecture } from '../../kubelet/index.ts'
import { removeLargeTree } from '../../kubelet/state/large-trees.ts'
import { defined, messageOf } from '../../lib/platform/assert.ts'
import { sleep } from '../../lib/platform/clock.ts'
import { unmountUnder } from '../../lib/platform/host/mounts.ts'
import { createNodePlatform } from '../../lib/platform/node/platform.ts'
import type { ChildProcess } from '../../lib/platform/processes.ts'
import type { Layers } from './generator.ts'
import { archiveOf, writeImage } from './layer-archive.ts'

/** A line for each file, as `tar -tvv` prints it with its attributes, or `refused`. */
export type Tree = readonly string[]

const refused: Tree = ['refused']
/**
 * The result if containerd refuses the image but accepts each layer alone. Skedia must then accept the image,
 * but there is no tree to compare.
 */
const refusedTogether: Tree = ['refused together']
const unrelatedLayer: Layers[number] = [{ type: 'file', name: 'unrelated' }]
const startTimeoutMs = 60_000

export class Unpackers {
  readonly #platform = createNodePlatform({ component: 'test', logLevel: 'error' })
  readonly #dir = mkdtempSync('/tmp/skedia-layers-')
  #containerd: ChildProcess | undefined
  #count = 0

  /** Writes an image, and returns its name. */
  write(archives: readonly Buffer[], gzip?: (archive: Buffer) => Buffer): string {
    this.#count += 1
    const name = `skedia.local/case:${this.#count}`
    this.#platform.files.removeTree(`${this.#dir}/layout`)
    writeImage(`${this.#dir}/layout`, { name, architecture: machineArchitecture(), archives }, gzip)
    return name
  }

  /** Loads the image that was written last. */
  async loadIntoSkedia(): Promise<Image> {
    const config = { directory: `${this.#dir}/store-${this.#count}`, architecture: machineArchitecture() }
    const [image] = await loadImages(this.#platform, config, { path: `${this.#dir}/layout` })
    return defined(image, 'the loaded image')
  }

  async loadIntoContainerd(): Promise<void> {
    await this.#shell('tar -C layout -c . | ctr --address containerd.sock images import -')
  }

  async treeOfContainerd(layers: Layers): Promise<Tree> {
    const name = await this.#tryContainerd(layers)
    if (name !== undefined) return this.#list(`ctr --address containerd.sock images mount ${name} "$0" >&2`)
    // Put each upper layer on top of an unrelated one, because containerd unpacks the first layer by
    // different rules.
    for (const [index, one] of layers.entries())
      if ((await this.#tryContainerd(index === 0 ? [one] : [unrelatedLayer, one])) === undefined)
        return refused
    return refusedTogether
  }

  /** Returns the image's name, unless containerd refuses a layer. */
  async #tryContainerd(layers: Layers): Promise<string | undefined> {
    const name = this.write(layers.map((entries) => archiveOf(entries)))
    try {
      await this.loadIntoContainerd()
      return name
    } catch (error) {
      if (messageOf(error).includes('failed to extract layer')) return undefined
      throw error
    }
  }

  /** The lines of `expected` that Skedia's tree lacks, with a minus, and its additional ones, with a plus. */
  async differences(layers: Layers, expected: Tree): Promise<readonly string[]> {
    this.write(layers.map((entries) => archiveOf(entries)))
    const image = await this.loadIntoSkedia().catch((error: unknown) => {
      if (!messageOf(error).includes('failed to unpack a layer')) throw error
    })
    if (image && expected[0] === refusedTogether[0]) return []
    // Without an upper directory, overlayfs needs two lower ones.
    const lower = [...new Set(image?.layers.toReversed()), 'empty'].join(':')
    const found = image
      ? await this.#list(`mkdir -p empty && mount -t overlay overlay -o lowerdir=${lower} "$0"`)
      : refused
    const theirs = comparable(expected)
    const ours = comparable(found)
    return [
      ...theirs.filter((line) => !ours.includes(line)).map((line) => `- ${line}`),
      ...ours.filter((line) => !theirs.includes(line)).map((line) => `+ ${line}`),
    ]
  }

  async startContainerd(): Promise<void> {
    const { clock, files, processes } = this.#platform
    const dir = this.#dir
    const disabled = ['grpc.v1.cri', 'internal.v1.opt', 'snapshotter.v1.aufs'].map(
      (id) => `io.containerd.${id}`,
    )
    const settings = { version: 2, root: `${dir}/root`, state: `${dir}/state`, disabled_plugins: disabled }
    const lines = Object.entries(settings).map(([key, value]) => `${key} = ${JSON.stringify(value)}`)
    files.write(`${dir}/config.toml`, [...lines, '[grpc]', `address = "${dir}/containerd.sock"`].join('\n'))
    this.#containerd = await processes.spawn({
      command: 'containerd',
      args: ['--config', `${dir}/config.toml`],
      output: { file: `${dir}/containerd.log` },
    })
    const endMs = clock.monotonicMs() + startTimeoutMs
    while (!files.exists(`${dir}/containerd.sock`) && clock.monotonicMs() < endMs) await sleep(clock, 20)
    await this.#shell('ctr --address containerd.sock version')
  }

  async close(): Promise<void> {
    this.#containerd?.kill('SIGKILL')
    await this.#containerd?.exited
    await unmountUnder(this.#platform, this.#dir)
    await removeLargeTree(this.#platform, this.#dir)
  }

  /** `mount` is a command that mounts the image at `$0`. */
  async #list(mount: string): Promise<Tree> {
    const flags = "--xattrs --xattrs-include='*' --numeric-owner"
    // overlayfs lists a whiteout that hides nothing, and tar exits with 1 when it then finds no such file.
    const pack = `{ tar -C "$0" -c --sort=name ${flags} . || [ $? = 1 ]; }`
    const list = `${pack} | tar -tvv --utc --full-time ${flags}`
    const text = await this.#shell(`mkdir "$0" && ${mount} && ${list} && umount "$0"`)
    const lines = text.replaceAll('\n  x: ', ' x:').replace(/ +/g, ' ').trim().split('\n')
    // Skip the root directory, which comes from a container's writable layer, and mask the time of unpacking,
    // which differs between runs.
    return lines.slice(1).map((line) => line.replace(/ 20[2-9]\d-\S+ \S+/, ' now'))
  }

  async #shell(script: string): Promise<string> {
    const args = ['-o', 'pipefail', '-c', script, `${this.#dir}/mount-${this.#count}`]
    const options = { command: 'bash', args, cwd: this.#dir, timeoutMs: 600_000 }
    return (await this.#platform.processes.run(options)).stdout
  }
}

/** Of a directory, only the mode and the owner are compared. */
function comparable(tree: Tree): Tree {
  return tree.map((line) => line.replace(/^(d.{9})\*? (\S+) .*? (\.\/.*\/).*/, '$1 $2 $3'))
}
