/**
 * Turns a recording into a clinic report. Each tool has hundreds of dependencies, so it is an optional peer,
 * and is otherwise installed on first use. Only clinic's libraries are used: its usage reporting and update
 * check are in its command line.
 */
import { execFile } from 'node:child_process'
import {
  createWriteStream,
  existsSync,
  mkdirSync,
  mkdtempSync,
  readFileSync,
  renameSync,
  rmSync,
  statSync,
  writeFileSync,
} from 'node:fs'
import type { Profiler, Runtime } from 'node:inspector'
import { createRequire } from 'node:module'
import { homedir, userInfo } from 'node:os'
import { basename, delimiter, dirname, resolve } from 'node:path'
import { pipeline } from 'node:stream/promises'
import { promisify } from 'node:util'
import { codeOf } from '../../assert.ts'
import { html } from '../../encoding/markup.ts'
import type { ClinicTool, DoctorProfile, ProfileRecording } from './recorder.ts'
import { mapHeapFrames, sourceRoot } from './source-names.ts'
import { cpuStacks } from './stacks.ts'

/**
 * The tools of clinic 13. `package.json` pins their versions, because this file writes their data formats.
 */
const packageNames = {
  flame: '@clinic/flame',
  doctor: '@clinic/doctor',
  heapprofiler: '@clinic/heap-profiler',
} as const

/** Removed from reports, so that opening one contacts no server. */
const webFontsUrl = 'https://clinicjs.org/assets/css/fonts.css'
/**
 * clinic hides a frame as internal to V8 unless its path contains `.js`. Source paths therefore get this
 * root, which is removed again after the report has been written.
 */
const markedRoot = `${sourceRoot}/bundle.js/..`
const installTimeoutMs = 600_000
const progressEveryMs = 30_000

function packageOf(tool: ClinicTool): { readonly name: string; readonly version: string } {
  const name = packageNames[tool]
  const { peerDependencies } = createRequire(import.meta.url)('skedia/package.json')
  return { name, version: peerDependencies[name] }
}

/** Loads from the project that has installed Skedia, if it has the tool in the pinned version too. */
function findUsersCopy(tool: ClinicTool): NodeJS.Require | undefined {
  const { name, version } = packageOf(tool)
  const load = createRequire(import.meta.url)
  try {
    return load(`${name}/package.json`).version === version ? load : undefined
  } catch (error) {
    if (codeOf(error) === 'MODULE_NOT_FOUND') return undefined
    throw error
  }
}

function installDirectoryOf(tool: ClinicTool): string {
  const chosen = resolve(process.env['XDG_CACHE_HOME'] || `${homedir()}/.cache`)
  // sudo may keep HOME, and root must not load code from a cache that another user can write.
  const cache =
    process.getuid?.() !== 0 || isOnlyRoots(`${chosen}/skedia`) ? chosen : `${userInfo().homedir}/.cache`
  return resolve(cache, 'skedia', `clinic-${tool}-${packageOf(tool).version}`)
}

/**
 * Whether only root can change a path and its parents. A sticky directory is safe, because only an entry's
 * owner can replace the entry.
 */
function isOnlyRoots(path: string): boolean {
  const stat = statSync(path, { throwIfNoEntry: false })
  const isSafe =
    stat === undefined || (stat.uid === 0 && ((stat.mode & 0o022) === 0 || (stat.mode & 0o1000) !== 0))
  return isSafe && (path === '/' || isOnlyRoots(dirname(path)))
}

/**
 * Installs the tool, unless the user has installed it or it is cached. An interrupted install is never used.
 * @throws if npm fails
 */
export async function installClinic(
  tool: ClinicTool,
  onInstall: (message: string) => void,
  signal?: AbortSignal,
): Promise<void> {
  const directory = installDirectoryOf(tool)
  if (findUsersCopy(tool) !== undefined || existsSync(directory)) return
  const { name, version } = packageOf(tool)
  const spec = `${name}@${version}`
  onInstall(`installing ${spec} into ${directory} (first use only)`)
  mkdirSync(dirname(directory), { recursive: true })
  const staging = mkdtempSync(`${directory}.partial-`)
  const startMs = performance.now()
  const elapsedMs = () => performance.now() - startMs
  const progress = setInterval(
    () => onInstall(`npm is still installing, after ${Math.round(elapsedMs() / 1000)} s`),
    progressEveryMs,
  )
  try {
    const flags = [
      '--ignore-scripts',
      '--no-audit',
      '--no-fund',
      '--no-update-notifier',
      '--no-engine-strict',
    ]
    await promisify(execFile)('npm', ['install', '--prefix', staging, '--loglevel=error', ...flags, spec], {
      // npm 11.17 to 11.19 pass `allow-scripts` to child processes as an environment variable, but refuse to
      // run if that variable is set.
      env: {
        ...process.env,
        npm_config_allow_scripts: undefined,
        PATH: [dirname(process.execPath), process.env['PATH']].join(delimiter),
      },
      timeout: installTimeoutMs,
      signal,
    })
    if (!existsSync(directory)) renameSync(staging, directory)
  } catch (cause) {
    if (elapsedMs() < installTimeoutMs) throw cause
    const command = `npm install --ignore-scripts --prefix '${directory}' ${spec}`
    throw new Error(
      `npm did not finish within ${installTimeoutMs / 60_000} minutes; install it yourself with: ${command}`,
      { cause },
    )
  } finally {
    clearInterval(progress)
    rmSync(staging, { recursive: true, force: true, maxRetries: 5 })
  }
}

/** The headlines of doctor's page, by its category. */
const diagnoses: Readonly<Record<string, string>> = {
  gc: 'a potential Garbage Collection issue; --tool heapprofiler shows what allocates',
  'event-loop': 'a potential Event Loop issue; --tool flame shows what keeps it busy',
  io: 'a potential I/O issue, as it does if a process uses less than a core; --tool latency shows where writes wait',
  data: 'a data analysis issue; record for longer',
  unknown: 'an unknown issue, because its signs point to several causes',
  none: 'no issue',
}

const bannerStyle =
  'position:fixed;inset:4px 22% auto;z-index:9999;margin:0;padding:8px 16px;background:#f2b84b;color:#000;font:14px sans-serif'

export interface ClinicReport {
  readonly path: string
  /** What doctor has concluded. */
  readonly diagnosis: string | undefined
}

/** Writes `<stem>.clinic-<tool>.html` and its data. The frames of the recording must have source names. */
export async function writeClinicReport(
  recording: ProfileRecording,
  stem: string,
  warning?: string,
): Promise<ClinicReport> {
  const load = findUsersCopy(recording.tool) ?? createRequire(`${installDirectoryOf(recording.tool)}/`)
  const { name, version } = packageOf(recording.tool)
  const dataPath = resolve(`${stem}.clinic-${recording.tool}`)
  const part = (suffix: string): string => `${dataPath}/${basename(dataPath)}-${suffix}`
  const write = (path: string, value: unknown): void => {
    mkdirSync(dirname(path), { recursive: true })
    writeFileSync(path, JSON.stringify(value))
  }
  const system = { nodeVersions: process.versions, toolVersion: version }
  const visualizer = new (load(name))()
  switch (recording.tool) {
    case 'flame':
      write(part('systeminfo'), { ...system, mainDirectory: sourceRoot, pathSeparator: '/' })
      write(part('samples'), stacksOf(recording.profile))
      write(part('inlinedfunctions'), {})
      visualizer.elapsedTime = Math.round((recording.profile.endTime - recording.profile.startTime) / 1e6)
      break
    case 'heapprofiler':
      write(dataPath, mapHeapFrames(recording.profile, forClinic))
      break
    case 'doctor': {
      write(part('systeminfo'), { ...system, clock: { hrtime: [0, 0], unixtime: 0 } })
      write(part('traceevent'), { traceEvents: traceEventsOf(recording.profile) })
      const encoder = new (load(`${name}/format/process-stat-encoder.js`))()
      await pipeline(recording.profile.samples, encoder, createWriteStream(part('processstat')))
    }
  }
  const reportPath = `${dataPath}.html`
  await promisify(visualizer.visualize).call(visualizer, dataPath, reportPath)
  const page = readFileSync(reportPath, 'utf8')
  // The banner can simply be appended, because a browser moves any content after the document into the body.
  const banner = warning ? html`<p role="alert" style="${bannerStyle}">Warning: ${warning}.</p>`.markup : ''
  writeFileSync(
    reportPath,
    page.replaceAll(webFontsUrl, 'data:text/css,').replaceAll(markedRoot, '.') + banner,
  )
  const diagnosis = diagnoses[/"issueCategory":\s*"([\w-]+)"/.exec(page)?.[1] ?? '']
  return { path: reportPath, diagnosis: diagnosis && `clinic doctor has found ${diagnosis}` }
}

/** clinic takes the second word of a frame for its path, so a name such as `get size` must be one word. */
function forClinic(frame: Runtime.CallFrame): Runtime.CallFrame {
  return {
    ...frame,
    functionName: (frame.url ? frame.functionName.replaceAll(' ', '_') : frame.functionName) || '(anonymous)',
    url: frame.url.replace(`${sourceRoot}/`, `${markedRoot}/`),
  }
}

/** One stack per sample. */
function stacksOf(profile: Profiler.Profile): readonly object[] {
  return cpuStacks(profile).flatMap(({ frames, weight }) => {
    const stack = frames
      .map(forClinic)
      .map(({ functionName: name, url, lineNumber, columnNumber }) =>
        url === ''
          ? { name, type: 'CPP' }
          : { name: `${name} ${url}:${lineNumber + 1}:${columnNumber + 1}`, type: 'JS' },
      )
    return Array.from({ length: weight }, () => stack)
  })
}

function traceEventsOf({ pauses }: DoctorProfile): readonly object[] {
  const events = pauses.map(({ isMinor, startMs, durationMs }) => ({
    cat: 'v8',
    name: isMinor ? 'V8.GCScavenger' : 'V8.GCFinalizeMC',
    ts: Math.round(startMs * 1000),
    dur: Math.round(durationMs * 1000),
    args: {},
  }))
  // clinic's parser rejects an empty trace.
  return [...events, { cat: '__metadata', name: 'end', args: {} }]
}
