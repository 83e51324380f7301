/** Maps the frames of a recording from the compiled files to their TypeScript sources. */
import { existsSync, readFileSync } from 'node:fs'
import type { HeapProfiler, Profiler, Runtime } from 'node:inspector'
import { SourceMap, type SourceMapping } from 'node:module'
import { pathToFileURL } from 'node:url'
import type { ProfileRecording } from './recorder.ts'

/** The directory that source names are reported under. */
export const sourceRoot = '/skedia'

export class SourceNames {
  readonly #maps = new Map<string, SourceMap | undefined>()

  inRecording(recording: ProfileRecording): ProfileRecording {
    switch (recording.tool) {
      case 'flame':
        return { ...recording, profile: this.inCpuProfile(recording.profile) }
      case 'heapprofiler':
        return { ...recording, profile: mapHeapFrames(recording.profile, (frame) => this.of(frame)) }
      case 'doctor':
        return recording
    }
  }

  inCpuProfile(profile: Profiler.Profile): Profiler.Profile {
    // Drop `positionTicks`, because its line numbers refer to the compiled file.
    const nodes = profile.nodes.map((node) => ({
      ...node,
      callFrame: this.of(node.callFrame),
      positionTicks: [],
    }))
    return { ...profile, nodes }
  }

  /** Returns the frame with a `url` such as `/skedia/raft/log.ts`, and the position in that file. */
  of(frame: Runtime.CallFrame): Runtime.CallFrame {
    const { lineNumber, columnNumber } = frame
    // The heap profiler names CommonJS files by their paths.
    const url = frame.url.startsWith('/') ? pathToFileURL(frame.url).href : frame.url
    if (!url.startsWith('file:')) return frame
    if (url.includes('/node_modules/') && !url.includes('/dist/bundle/'))
      return { ...frame, url: url.replace(/^.*(?=\/node_modules\/)/, sourceRoot) }
    if (!this.#maps.has(url)) {
      const file = new URL(`${url}.map`)
      this.#maps.set(
        url,
        existsSync(file) ? new SourceMap(JSON.parse(readFileSync(file, 'utf8'))) : undefined,
      )
    }
    const entry: Partial<SourceMapping> = this.#maps.get(url)?.findEntry(lineNumber, columnNumber) ?? {}
    if (entry.originalSource === undefined) return frame
    const source = `${sourceRoot}/${entry.originalSource.replace(/^.*(?=node_modules\/)|^(\.\.\/)+/, '')}`
    return {
      ...frame,
      url: source,
      lineNumber: entry.originalLine ?? 0,
      columnNumber: entry.originalColumn ?? 0,
    }
  }
}

export function mapHeapFrames(
  profile: HeapProfiler.SamplingHeapProfile,
  change: (frame: Runtime.CallFrame) => Runtime.CallFrame,
): HeapProfiler.SamplingHeapProfile {
  const visit = (node: typeof profile.head): typeof profile.head => ({
    ...node,
    callFrame: change(node.callFrame),
    children: node.children.map(visit),
  })
  return { ...profile, head: visit(profile.head) }
}
