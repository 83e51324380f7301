/** Builds the page of a run's report: one text with its script and styles, which the harness imports. */
import { readFileSync } from 'node:fs'
import { join } from 'node:path'
import { build } from 'esbuild'

export const reportPagePath = 'lib/trace/browser/report.html'

/** @returns the source of a module whose default export is the page */
export async function reportPageModule(root) {
  const { outputFiles } = await build({
    absWorkingDir: root,
    entryPoints: ['css', 'tsx'].map((type) => reportPagePath.replace(/html$/, type)),
    outdir: '.',
    write: false,
    bundle: true,
    minify: true,
    legalComments: 'none',
    logLevel: 'warning',
  })
  const template = readFileSync(join(root, reportPagePath), 'utf8')
  const page = template.replace(/\/\* (report\.\w+) \*\//g, (_, name) => outputFiles.find(({ path }) => path.endsWith(name)).text)
  return `export default ${JSON.stringify(page)}\n`
}

export function reportPagePlugin(root) {
  return {
    name: 'report page',
    setup: ({ onLoad }) => onLoad({ filter: /report\.html$/ }, async () => ({ contents: await reportPageModule(root), loader: 'js' })),
  }
}
