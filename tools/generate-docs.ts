/** `npm run generate:docs`: writes the pages that are derived from the code. */
import { writeFileSync } from 'node:fs'
import { testFileSchemaText } from '../cli/test-app/test-file-schema.ts'
import { cliReference } from './cli-reference.ts'
import { compatibilityPage } from './compatibility.ts'
import { differencesPage } from './differences.ts'

writeFileSync('docs/reference/cli.md', await cliReference())
writeFileSync('docs/reference/compatibility.md', compatibilityPage())
writeFileSync('docs/reference/differences.md', differencesPage())
writeFileSync('docs/reference/test-app.schema.json', testFileSchemaText())
