import { JobContainer } from "../../docker/job.ts";
import { UserError } from "../../util/userError.ts";
import { installerProgram, type ServerCertificateSpec, sourceMount } from "./feature.ts";

/** Throws a UserError if clients would not accept the certificate files on the current Engine's host. */
export async function refuseUnusableCertificate(
  declared: ServerCertificateSpec,
  { stack, image, host }: { readonly stack: string; readonly image: string; readonly host: string | undefined },
): Promise<void> {
  const refusal = (problem: string) => new UserError(`serverCertificate${host ? ` on host ${host}` : ""}: ${problem}.`);
  const existingFolders = { [sourceMount]: declared.folder };
  await using job = await JobContainer.start({
    stack,
    purpose: "certificate",
    image,
    existingFolders,
    chown: true,
  }).catch((error: Error) => {
    throw error.message.includes("bind source path does not exist")
      ? refusal(`the Docker host has no folder ${declared.folder}`)
      : error;
  });
  const problem = (await job.run([installerProgram, JSON.stringify(declared)])).trim();
  if (problem) throw refusal(problem);
}
