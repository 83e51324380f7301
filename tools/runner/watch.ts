/** The watch mode of the test runner. */
import { spawn } from 'node:child_process'
import { once } from 'node:events'
import { watch } from 'node:fs'
import { dirname } from 'node:path'
import { sourcePaths } from '../sources.ts'

/** Builds and runs the runner with `args`, and again after each change. Each run is a new process. */
export async function watchTests(args: readonly string[]): Promise<never> {
  for (;;) {
    const changed = Promise.withResolvers<void>()
    // A recursive watch on Linux loses a file that an editor replaces.
    const directories = new Set(sourcePaths().map((path) => dirname(path)))
    const watchers = [...directories].map((directory) =>
      watch(directory, (_, name) => /\.tsx?$/.test(name ?? '') && changed.resolve()),
    )
    if (await succeeds('tools/setup.mjs', '--modules')) await succeeds('dist/tools/run-tests.js', ...args)
    console.log('\nwaiting for a change; press Ctrl-C to stop')
    await changed.promise
    for (const watcher of watchers) watcher.close()
  }
}

async function succeeds(...args: readonly string[]): Promise<boolean> {
  const [code] = await once(spawn(process.execPath, args, { stdio: 'inherit' }), 'exit')
  return code === 0
}
