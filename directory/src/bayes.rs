//! Per-domain Bayes statistics: how often each token occurred in ham and in spam.

use serde::{Deserialize, Serialize};

use crate::{DomainId, LinearModel};

/// A message that a user has classified as spam or ham. The command carries the tokens, because
/// nodes running different releases could tokenise the text differently.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct TrainingSample {
    /// The domain whose statistics are trained.
    pub domain: DomainId,
    /// The message's identifier, so that it counts only once and a reclassification undoes the
    /// earlier training.
    pub message: [u8; 16],
    pub is_spam: bool,
    /// The version of the tokeniser and hash function.
    pub version: u8,
    /// The bucket of each token. Each is below [`BayesModel::buckets`].
    #[serde(rename = "words")]
    pub tokens: Vec<u32>,
}

impl TrainingSample {
    /// The maximum number of samples in one change.
    pub const MAX: usize = 50;

    /// Returns the model that this sample trains.
    pub fn model(&self) -> BayesModel {
        if self.version < BayesModel::V2 as u8 { BayesModel::V1 } else { BayesModel::V2 }
    }
}

/// A generation of the classifier. Each has its own table, because counts that were made with
/// different tokenisers cannot be added. The discriminant is the tokeniser version.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub enum BayesModel {
    /// Single words.
    V1 = 1,
    /// Words, word pairs, URLs and the form of the message.
    V2 = 2,
}

impl BayesModel {
    pub const ALL: [Self; 2] = [Self::V1, Self::V2];

    /// Returns the number of hash buckets.
    pub const fn buckets(self) -> usize {
        match self {
            Self::V1 => 1 << 18,
            Self::V2 => 1 << 20,
        }
    }

    /// Returns the maximum number of tokens in one sample.
    pub const fn max_tokens(self) -> usize {
        match self {
            Self::V1 => 1_000,
            Self::V2 => 3_000,
        }
    }

    /// Returns the minimum cluster level at which this model may be trained.
    pub const fn level(self) -> u32 {
        match self {
            Self::V1 => 9,
            Self::V2 => 19,
        }
    }
}

/// The training totals of one domain. Each pair counts ham, then spam.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct BayesTotals {
    /// The messages that [`BayesModel::V1`] was trained on.
    pub v1: [u32; 2],
    /// The messages that [`BayesModel::V2`] was trained on.
    pub v2: [u32; 2],
    /// The messages that users have marked.
    pub marked: [u32; 2],
    /// Whether the linear model may classify mail at the moment.
    pub is_linear_reliable: bool,
}

/// The Bayes statistics of one domain.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct BayesTable {
    pub model: BayesModel,
    /// The numbers of ham and spam messages trained.
    pub messages: [u32; 2],
    /// For each bucket, the numbers of ham and spam messages in which it occurred.
    pub counts: Box<[[u16; 2]]>,
    /// The linear model on the same tokens, while it is reliable.
    pub linear: Option<LinearModel>,
}

impl BayesTable {
    /// Creates the table of a model that has not been trained.
    pub fn empty(model: BayesModel) -> Self {
        let counts = vec![[0; 2]; model.buckets()].into_boxed_slice();
        Self { model, messages: [0; 2], counts, linear: None }
    }
}
