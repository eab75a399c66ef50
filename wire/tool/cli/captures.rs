//! Opens the captures that are named on the command line, and reports those that cannot be read.

use super::reopened::ReopenedFile;
use crate::capture::{self, Capture, CaptureGaps};
use crate::dump::{CaptureInput, DatagramStream, Host, Unsealed};
use std::collections::BTreeMap;
use std::fs::File;
use std::io::{self, IsTerminal, Read, Write};
use std::path::{Path, PathBuf};
use std::process::ExitCode;
use wire::Keys;

/// How many captures stay open, which lets them be rotated or removed meanwhile. macOS allows a process
/// 256 descriptors by default.
const OPEN_MAX: usize = 128;

/// Reports captures that cannot be read on standard error, and remembers whether there were any.
/// Commands that read files need not wait for data.
#[derive(Default)]
pub struct Talk {
    pub failed: bool,
    quiet: bool,
    /// The gaps of each input that has any.
    pub gaps: BTreeMap<String, CaptureGaps>,
    warnings: Vec<String>,
}

impl Talk {
    /// Reports nothing.
    pub fn quiet() -> Talk {
        Talk { quiet: true, ..Talk::default() }
    }

    /// Says what the result lacks, and returns the exit status. Call it after printing the result, which would
    /// scroll it away.
    pub fn finish(&self) -> ExitCode {
        self.gaps.iter().for_each(|(name, gaps)| say(&format!("{name}: {gaps}")));
        self.warnings.iter().for_each(|sentence| say(sentence));
        if self.failed { ExitCode::FAILURE } else { ExitCode::SUCCESS }
    }

    pub fn fail(&mut self, what: &str) {
        self.failed = true;
        if !self.quiet {
            say(what);
        }
    }
}

impl Host for Talk {
    fn failed(&mut self, name: &str, error: capture::CaptureError) {
        self.fail(&format!("{name}: {error}"));
    }

    fn note_gaps(&mut self, name: &str, gaps: CaptureGaps) {
        self.gaps.insert(name.into(), gaps);
    }

    fn warn(&mut self, sentence: &str) {
        self.warnings.push(sentence.into());
    }
}

/// The option for the keys of sealed packets.
#[derive(clap::Args, Clone, Default)]
pub struct KeyArg {
    /// Verify and decrypt packets with the keys in this file, the one that `key` in paxos.conf
    /// names. Without it only the headers of sealed packets are shown
    #[arg(long, value_name = "FILE")]
    key: Option<PathBuf>,
}

impl KeyArg {
    /// # Errors
    /// If the file cannot be used.
    pub fn keys(&self) -> Result<Option<Keys>, String> {
        self.key.as_deref().map(Keys::load).transpose()
    }
}

/// The captures that a command reads.
#[derive(clap::Args)]
pub struct CaptureArgs {
    /// pcap or pcapng files, as tcpdump -w and tshark -w write them, merged by time; - is standard
    /// input
    #[arg(required = true, value_name = "FILE")]
    pub files: Vec<PathBuf>,

    #[command(flatten)]
    key: KeyArg,
}

impl CaptureArgs {
    /// Opens the captures. Returns those that can be read, with their paths, and reports the
    /// others.
    ///
    /// # Errors
    /// If standard input is named more than once, or the key file cannot be used.
    pub fn open(&self, talk: &mut Talk) -> Result<(Vec<PathBuf>, Vec<CaptureInput<'static>>), String> {
        let keys = self.key.keys()?;
        stdin_once(&self.files)?;
        let (mut paths, mut inputs) = (Vec::new(), Vec::new());
        for path in &self.files {
            match open(path, inputs.len()) {
                Ok(reader) => {
                    let stream = opened(Box::new(Capture::new(reader)), keys.as_ref());
                    inputs.push(CaptureInput { name: name(path), stream });
                    paths.push(path.clone());
                }
                Err(error) => talk.fail(&error),
            }
        }
        Ok((paths, inputs))
    }

    /// Opens a capture a second time, unless it is a pipe.
    pub fn reopen(&self, path: &Path) -> Option<Box<dyn DatagramStream>> {
        let file = is_file(path).then(|| open_file(path).ok()).flatten()?;
        Some(opened(Box::new(Capture::new(file)), self.key.keys().ok()?.as_ref()))
    }
}

/// The stream, with its sealed packets opened if there are keys.
pub fn opened<'a>(stream: Box<dyn DatagramStream + 'a>, keys: Option<&Keys>) -> Box<dyn DatagramStream + 'a> {
    match keys {
        None => stream,
        Some(keys) => Box::new(Unsealed::new(stream, keys.clone())),
    }
}

/// Prints a message on standard error. It is no failure if nobody reads it.
pub fn say(what: &str) {
    let _ = writeln!(io::stderr(), "wire: {what}");
}

/// # Errors
/// When standard input, which can be read once, is named more than once.
pub fn stdin_once(files: &[PathBuf]) -> Result<(), String> {
    let named = files.iter().filter(|path| is_stdin(path)).count();
    if named > 1 { Err("standard input can be read only once: name - once".into()) } else { Ok(()) }
}

/// Opens a capture to be read once. `earlier` captures were opened before it.
///
/// # Errors
/// When there is nothing to be read.
pub fn open(path: &Path, earlier: usize) -> Result<Box<dyn Read>, String> {
    if !is_stdin(path) {
        let file = open_file(path)?;
        return Ok(match file.metadata() {
            Ok(metadata) if earlier >= OPEN_MAX && metadata.is_file() => {
                Box::new(ReopenedFile::new(path, &metadata))
            }
            _ => Box::new(file),
        });
    }
    if io::stdin().is_terminal() {
        let example = "tcpdump -U -w - udp | wire dump -";
        return Err(format!("standard input is a terminal; pipe a capture into it: {example}"));
    }
    Ok(Box::new(io::stdin().lock()))
}

/// Opens a file that is not a directory.
///
/// # Errors
/// When it is one, or cannot be opened.
pub fn open_file(path: &Path) -> Result<File, String> {
    let file = File::open(path).map_err(|error| format!("{}: {error}", path.display()))?;
    if path.is_dir() {
        return Err(format!("{}: a directory; name a capture file in it", path.display()));
    }
    Ok(file)
}

/// Whether the capture is a file, which can be read more than once.
pub fn is_file(path: &Path) -> bool {
    !is_stdin(path) && path.is_file()
}

pub fn is_stdin(path: &Path) -> bool {
    path.as_os_str() == "-"
}

pub fn name(path: &Path) -> String {
    if is_stdin(path) { "standard input".into() } else { path.display().to_string() }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_missing_file_and_a_directory_are_named() {
        let told = |path: &str| open(Path::new(path), 0).err().unwrap_or_default();
        assert!(told("/nowhere/run.pcap").starts_with("/nowhere/run.pcap: No such file"));
        assert_eq!(told("/"), "/: a directory; name a capture file in it");
    }

    #[test]
    fn standard_input_named_twice_is_refused_and_not_waited_for() {
        let mut talk = Talk::quiet();
        let files = vec!["-".into(), "run.pcap".into(), "-".into()];
        let opened = CaptureArgs { files, key: KeyArg::default() }.open(&mut talk);
        assert!(opened.is_err_and(|error| error.contains("name - once")));
        assert!(!talk.failed);
    }

    #[test]
    fn one_of_many_files_is_read_whole_without_staying_open() {
        let path = std::env::temp_dir().join(format!("wire-many-{}", std::process::id()));
        let text: String = (0..10_000).map(|number| number.to_string()).collect();
        std::fs::write(&path, &text).unwrap();
        let [first, early, late] = [0, OPEN_MAX, OPEN_MAX].map(|earlier| open(&path, earlier).unwrap());
        assert_eq!(io::read_to_string(early).unwrap(), text);
        std::fs::remove_file(&path).unwrap();
        std::fs::write(&path, "another").unwrap();
        assert!(io::read_to_string(late).unwrap_err().to_string().contains("replaced"));
        assert_eq!(io::read_to_string(first).unwrap(), text);
        std::fs::remove_file(&path).unwrap();
    }

    #[test]
    fn what_is_no_file_is_not_read_again() {
        for path in ["/dev/null", "-", "/nowhere"] {
            assert!(!is_file(Path::new(path)), "{path}");
        }
    }
}
