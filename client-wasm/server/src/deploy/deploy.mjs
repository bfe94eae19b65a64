// `holdfast deploy`: builds the starter app, applies its rules and publishes it. Every check comes before the first change.

import { findBinary } from "../binary.mjs";
import { parseCommand } from "../options.mjs";
import { RulesError, readRules } from "../rules-file.mjs";
import { readAdminKey } from "./admin-key.mjs";
import { buildApp } from "./build.mjs";
import { checkIssuer, makePlan } from "./plan.mjs";
import { checkDomain, checkEndpoint, checkProvider, checkSite } from "./probes.mjs";
import { RULES_FILE, Server } from "./server.mjs";
import { readSettings, SETTINGS_FILE, siteUrl } from "./settings.mjs";

/** @import { Plan } from "./plan.mjs" */
/** @import { Settings } from "./settings.mjs" */

/** @typedef {{ settings: Settings, server: Server, plan: Plan, index: Buffer }} Deployment */

const OPTIONS = /** @type {const} */ ({ "dry-run": { type: "boolean" }, overwrite: { type: "boolean" } });

/** @param {string[]} args */
export async function deploy(args) {
  const { values } = parseCommand({ args, options: OPTIONS });
  // npm keeps an option for itself unless `--` precedes it, and a dry run must not turn into a real one.
  const isDryRun = values["dry-run"] || process.env.npm_config_dry_run === "true";
  const deployment = await withNote(prepare({ overwrites: values.overwrite ?? false }), "Nothing was changed.");
  if (isDryRun) {
    console.log("This was a dry run. Nothing was changed.");
    return;
  }
  await withNote(apply(deployment), "The deploy is incomplete. Once the cause is removed, run it again.");
  await withNote(verify(deployment), "The rules and the release are on the server, but the app is not confirmed to work.");
  console.log(`\nThe app is live at ${siteUrl(deployment.settings)}`);
  if (deployment.plan.isNewDomain) {
    console.log(`Not checked: your identity provider must list that redirect URL for the client "${deployment.settings.clientId}".`);
  }
}

/** @param {{ overwrites: boolean }} options @returns {Promise<Deployment>} */
async function prepare({ overwrites }) {
  const settings = readSettings();
  const adminKey = readAdminKey(settings.adminKeyFile);
  const rules = readRules(RULES_FILE);
  if (rules instanceof RulesError) throw rules;
  const server = new Server(findBinary(), settings);
  await server.checkAccess();
  // Without `cliEndpoint`, the access check has already reached the endpoint.
  if (settings.cliEndpoint) await checkEndpoint(settings);
  await checkProvider(settings);
  await checkDomain(settings);
  const index = buildApp(adminKey);

  const plan = await makePlan(server, settings, rules.toString());
  console.log(`\n${plan.description}\n`);
  if (plan.conflicts.length > 0 && !overwrites) {
    throw new Error(`${plan.conflicts.join(", and ")}.\n${conflictAdvice(plan, settings)}`);
  }
  for (const conflict of plan.conflicts) console.error(`warning: ${conflict}`);
  return { settings, server, plan, index };
}

/** An app that changes its `bucket` loses sight of its users' files, so the advice says when to keep it. @param {Plan} plan @param {Settings} settings */
function conflictAdvice({ formerDomain }, { domain, bucket }) {
  const command = "npm run deploy -- --overwrite";
  if (formerDomain) {
    return (
      `If this app has moved from ${formerDomain} to ${domain}, keep "${bucket}", which holds its users' files, and run: ${command}\n` +
      `If it is a different app, choose other bucket names in ${SETTINGS_FILE}.`
    );
  }
  return (
    `If these buckets are this app's, make the changes above anyway: ${command}\n` +
    `Otherwise, choose other bucket names in ${SETTINGS_FILE}. No files move to a new bucket.`
  );
}

/** The site comes last, so that a new page never meets the old rules. @param {Deployment} deployment */
async function apply({ settings, server, plan }) {
  if (plan.addsIssuer) {
    await server.addIssuer();
    console.log("Added the issuer.");
  }
  if (plan.setsRules) {
    const { warnings } = await server.setRules(plan.config, { isDryRun: false });
    for (const warning of warnings) {
      if (!plan.description.includes(warning)) console.error(`warning: ${warning}`);
    }
    console.log(`Applied ${RULES_FILE} to the bucket "${settings.bucket}".`);
  }
  const { stdout } = await server.deploySite({ isNewDomain: plan.isNewDomain, isDryRun: false });
  const [summary] = stdout.split("\n");
  console.log(`Published the site: ${summary}.`);
}

/** @param {Deployment} deployment */
async function verify({ settings, server, plan, index }) {
  await checkSite(settings, { index, isNewDomain: plan.isNewDomain });
  const issuer = await server.issuer();
  if (!issuer) throw new Error("the issuer was removed during the deploy");
  checkIssuer(issuer, settings);
  const bucket = (await server.buckets()).find(({ name }) => name === settings.bucket);
  if (bucket?.config !== plan.config) throw new Error(`the settings of the bucket "${settings.bucket}" were changed during the deploy`);
}

/**
 * Adds to a phase's error what state it leaves the server in.
 * @template T
 * @param {Promise<T>} phase
 * @param {string} note
 */
async function withNote(phase, note) {
  try {
    return await phase;
  } catch (cause) {
    throw new Error(`${cause instanceof Error ? cause.message : cause}\n${note}`, { cause });
  }
}
