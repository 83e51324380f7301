/** `skedia export`: collects a cluster's logs, status and versions in one archive for a bug report. */
import { pack } from 'tar-stream'
import { CliError, exitCodes } from '../../lib/component/cli-error.ts'
import type { Shell } from '../../cluster/host/shell.ts'
import { formatTime } from '../../lib/platform/clock.ts'
import { FilesError } from '../../lib/platform/files.ts'
import { collectReport, type ReportFile } from '../diagnosis/bug-report.ts'
import type { Subcommand } from '../subcommand.ts'
import { addClusterFlags, type ClusterFlags, openSelectedCluster } from './cluster-flags.ts'

export const exportReport: Subcommand = {
  define: (command, choose) => {
    addClusterFlags(command)
      .argument('[file]', 'the archive (default: <cluster>-<time>.tar.gz)')
      .action((file: string | undefined) =>
        choose((shell) => runExport(shell, command.opts<ClusterFlags>(), file)),
      )
  },
}

async function runExport(shell: Shell, flags: ClusterFlags, file: string | undefined): Promise<number> {
  const { platform, found } = openSelectedCluster(shell, flags)
  const directory = `${found.cluster.name}-${formatTime(platform.clock.wallMs()).replace(/[-:]/g, '')}`
  const path = file?.startsWith('/') ? file : `${shell.cwd}/${file ?? `${directory}.tar.gz`}`
  if (platform.files.exists(path)) throw unwritable(path, 'it already exists')
  const files = await collectReport(shell, platform, found)
  const archive = await tarGzip(directory, files)
  try {
    platform.files.write(path, archive, { mode: 0o600 })
  } catch (error) {
    throw error instanceof FilesError ? unwritable(path, error.code) : error
  }
  const failed = files.filter(({ name }) => name.endsWith('.error')).length
  shell.stdout.write(` ✓ ${path} · ${files.length} files, ${Math.ceil(archive.length / 1024)} KiB\n`)
  if (failed > 0) shell.stdout.write(` ! ${failed} sources could not be collected; see the *.error files\n`)
  shell.stdout.write('   It contains names and log messages, but no keys, tokens or stored data.\n')
  return exitCodes.ok
}

async function tarGzip(directory: string, files: readonly ReportFile[]): Promise<Uint8Array> {
  const tar = pack()
  for (const { name, text } of files) tar.entry({ name: `${directory}/${name}` }, text)
  tar.finalize()
  const compressed = ReadableStream.from(tar).pipeThrough(new CompressionStream('gzip'))
  return new Uint8Array(await new Response(compressed).arrayBuffer())
}

function unwritable(path: string, found: string): CliError {
  const fixes = [{ command: 'skedia export ~/report.tar.gz', why: 'use another path' }]
  return new CliError({ code: 'E_DIR_UNWRITABLE', message: `cannot write the archive ${path}`, found, fixes })
}
